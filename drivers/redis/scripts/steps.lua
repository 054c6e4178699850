-- Reads and changes the hash that lists the steps of a generation; see steps.go. ARGV[1] is the action.

local OK = 10
if ARGV[1] == 'add' then -- ARGV[2] and ARGV[3]: a field and its value
  redis.call('PERSIST', KEYS[1])
  redis.call('HSET', KEYS[1], ARGV[2], ARGV[3])
elseif ARGV[1] == 'begin' then -- ARGV[2]: a field. ARGV[3]: the hash's life in milliseconds; see begunsteps.go
  redis.call('HSET', KEYS[1], ARGV[2], '')
  redis.call('PEXPIRE', KEYS[1], ARGV[3])
elseif ARGV[1] == 'expire' then -- also for the record of a step. ARGV[2]: the duration in milliseconds
  redis.call('PEXPIRE', KEYS[1], ARGV[2])
else
  return {OK, redis.call('HGETALL', KEYS[1])}
end
return {OK}
