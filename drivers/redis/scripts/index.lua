-- Reads and changes a sorted set whose scores are times in microseconds; see index.go. ARGV[1] is the action.
-- The answer begins with OK or REFUSED.

local OK, REFUSED = 10, 13
local clock = redis.call('TIME')
local now = clock[1] * 1000000 + clock[2]
local action, member = ARGV[1], ARGV[2]

if action == 'due' then -- ARGV[2]: the limit. ARGV[3], if given: the earliest time. Returns members and their times.
  return {OK, redis.call('ZRANGEBYSCORE', KEYS[1], ARGV[3] or '-inf', string.format('%.0f', now), 'WITHSCORES', 'LIMIT', 0, ARGV[2])}
end

if action == 'all' then -- Returns every member and its time.
  return {OK, redis.call('ZRANGEBYSCORE', KEYS[1], '-inf', '+inf', 'WITHSCORES')}
end

if action == 'find' then -- Returns the time of the member, or 0.
  return {OK, tonumber(redis.call('ZSCORE', KEYS[1], member)) or 0}
end

if action == 'count' then -- Returns the number of members, and the age of the oldest generation.
  local members, oldest = redis.call('ZRANGEBYSCORE', KEYS[1], '-inf', '+inf'), now
  for _, one in ipairs(members) do
    oldest = math.min(oldest, tonumber(string.match(one, '^%d+')) or now)
  end
  return {OK, #members, now - oldest}
end

-- ARGV[4], if given: the time that the member must have, "due" for any that has passed, or "missing" for none.
if ARGV[4] == 'missing' then
  if redis.call('ZSCORE', KEYS[1], member) then
    return {REFUSED}
  end
elseif ARGV[4] then
  local at = tonumber(redis.call('ZSCORE', KEYS[1], member))
  if not at or at ~= tonumber(ARGV[4]) and (ARGV[4] ~= 'due' or at > now) then
    return {REFUSED}
  end
end

if action == 'remove' then
  redis.call('ZREM', KEYS[1], member)
  return {OK}
end
local at = ARGV[3] + (action == 'after' and now or 0) -- ARGV[3] is a time for "at", and a duration for "after"
redis.call('PERSIST', KEYS[1]) -- see write_despite_oom.lua
redis.call('ZADD', KEYS[1], string.format('%.0f', at), member)
return {OK}
