// The Lua script through which a store is changed. store-owner.ts explains why it checks what it does.

/**
 * Runs the commands of one change, all or none.
 *
 * - KEYS[1] is the hash that describes the store. Each further key belongs to one command.
 * - ARGV[1] is the owner that the caller expects.
 * - ARGV[2] is the length that the segment must have before a write to the log, or empty for other changes.
 * - ARGV[3] is the number of changes that the store must already have, or empty for a change that isn't counted.
 * - ARGV[4] is not empty if the caller knows that this server has all acknowledged changes, or that the log records the doubt.
 * - Each command follows as the number of its words, and then the words without the key.
 *
 * Returns how many changes the store had before. If that's less than ARGV[3], nothing has run. Returns a list with the owner if
 * that isn't the expected one, and 'lost' if the owner is missing or the segment has another length.
 *
 * Changes with ARGV[4] are counted in `writes`, which is replicated. The count is copied to `writes-here`, but only in the
 * append-only file, because a new replica gets a copy of the memory. So the two are only equal on a server that ran the last such
 * change as the master, and was restarted from its own file. A rewrite of the file drops the field, until the next change.
 */
export const CHANGE = `#!lua flags=allow-oom
local function run(name, ...)
  local answer = redis.pcall(name, ...)
  if type(answer) == 'table' and answer.err then error({err = answer.err .. ' (' .. name .. ')'}) end
  return answer
end
local owner = run('HGET', KEYS[1], 'owner')
if (owner or '') ~= ARGV[1] then return owner and {owner} or 'lost' end
local changes = tonumber(run('HGET', KEYS[1], 'changes') or 0)
if ARGV[3] ~= '' and changes < tonumber(ARGV[3]) then return changes end
if ARGV[2] ~= '' and run('STRLEN', KEYS[2]) ~= tonumber(ARGV[2]) then return 'lost' end
if ARGV[3] ~= '' then run('HINCRBY', KEYS[1], 'changes', 1) end
local at = 5
for index = 2, #KEYS do
  local last = at + tonumber(ARGV[at])
  run(ARGV[at + 1], KEYS[index], unpack(ARGV, at + 2, last))
  at = last + 1
end
if ARGV[4] ~= '' then
  local writes = run('HINCRBY', KEYS[1], 'writes', 1)
  pcall(redis.set_repl, redis.REPL_AOF)
  run('HSET', KEYS[1], 'writes-here', writes)
  pcall(redis.set_repl, redis.REPL_NONE)
  run('HDEL', KEYS[1], 'writes-here')
end
return changes`;
