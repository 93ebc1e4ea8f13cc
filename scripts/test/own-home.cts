// Loaded into every Node.js process of a test, and replaces the user's home with TEST_HOME. Setting HOME wouldn't do, because nodes
// ignore it, and npm and browsers need the real one.
const userInfo = () => ({
  uid: process.geteuid?.() ?? -1,
  gid: process.getegid?.() ?? -1,
  username: 'test',
  homedir: process.env['TEST_HOME'],
  shell: null,
});
Object.assign(process.getBuiltinModule('node:os'), { userInfo });
