-- Follows a completion in its pipeline, and does the work of expireSteps in steps.go. KEYS[2] to KEYS[4]: the step
-- list, the list of begun steps, and the review index. ARGV[1] and ARGV[2]: the generation's number and its review
-- entry. From index 5 on, KEYS has the steps' records, and from index 3 on, ARGV has their fields in the list.
-- Returns REFUSED if the generation isn't completed, a listed step wasn't declared, or a key isn't on this server.
-- The caller then repeats the work, which is possible because the list stays. Otherwise, returns OK, and 1 if it
-- found the list of begun steps.

if not raw or generation ~= ARGV[1] + 0 or state ~= COMPLETED then
  return {REFUSED}
end
local records = {}
for i = 3, #ARGV do
  records[ARGV[i]] = KEYS[i + 2]
end

local list, longest, finished = redis.call('HGETALL', KEYS[2]), '0', {}
for i = 1, #list, 2 do
  finished[list[i]] = true
  local step, millis = records[list[i]], string.match(list[i + 1], '^%d+')
  if not step or redis.call('PEXPIRE', step, millis) == 0 then
    return {REFUSED}
  end
  if millis + 0 > longest + 0 then
    longest = millis
  end
end
if redis.call('PEXPIRE', KEYS[2], longest) == 0 or redis.call('ZREM', KEYS[4], ARGV[2]) == 0 then
  return {REFUSED}
end
local begun = redis.call('HGETALL', KEYS[3])
for i = 1, #begun, 2 do
  if not finished[begun[i]] then -- the list stays, so that Forget finds this step
    return {OK, 1}
  end
end
return {OK, redis.call('PEXPIRE', KEYS[3], 0)}
