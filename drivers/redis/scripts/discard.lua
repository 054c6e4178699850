-- Deletes a record that cannot be read, and returns OK. For other records, it answers as resolve.lua does if
-- it refuses an action.

local function examine()
  -- include state.lua
  return {REFUSED, now, till, is, is ~= 0 and fence or 0}
end

local OK, CORRUPT = 10, 16
local answer = examine()
if answer[1] ~= CORRUPT then
  return answer
end
redis.call('SET', KEYS[1], '', 'PXAT', 1) -- unlike DEL, this needs no further permission
return {OK}
