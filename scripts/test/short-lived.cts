// Loaded into the nodes and commands that tests start. Most of them live for a few seconds, so V8's optimizing compiler would cost
// more than it saves: without it, a node starts and commits 300 values in 60% of the CPU time. NODE_OPTIONS doesn't accept this flag.
// A file whose nodes work hard calls optimizeProcesses().
if (process.env['TEST_OPTIMIZE'] === undefined) process.getBuiltinModule('node:v8').setFlagsFromString('--no-opt');
