-- Runs renew.lua for each key, with two arguments apiece, and returns OK followed by the replies. A record that
-- isn't on this server is reported as LOST.

local function renew(KEYS, ARGV)
  -- include read.lua
  -- include state.lua
  -- include renew.lua
end

local OK = 10
local replies = {OK}
for i, key in ipairs(KEYS) do
  local reply = renew({key}, {ARGV[2 * i - 1], ARGV[2 * i]})
  if reply.err then
    return reply
  end
  replies[i + 1] = reply
end
return replies
