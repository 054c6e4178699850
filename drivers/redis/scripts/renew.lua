-- ARGV: token, lease. Returns the time and the lease's end.

if not raw or token ~= ARGV[1] or state ~= CLAIMED then
  -- include lost.lua
end
local prolonged = math.min(now + ARGV[2], NEVER)
if prolonged <= end_at then
  return {OK, now, end_at}
end
end_at = prolonged
local rest = string.sub(raw, HEAD + 1, HEAD + fingerprint_length + owner_length)
-- include write.lua
-- include write_despite_oom.lua
return {OK, now, end_at}
