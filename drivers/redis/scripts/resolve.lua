-- ARGV: fence, action, outcome, retention, tombstone, format, the state that the record must have (0: the
-- usual ones).
-- Returns OK, the time and the head of the record before the change if the action was applied. Otherwise
-- returns REFUSED, the time, the end of the state, the state and the fence.

local RESOLVE_COMPLETED, RESOLVE_FORGET, RESOLVE_RETAIN, RESOLVE_GIVE_UP = 1, 3, 4, 5

if is == 0 then
  return {REFUSED, now, NEVER, 0, 0}
elseif format > ARGV[6] + 0 then
  return {NEWER}
end
local action, from = ARGV[2] + 0, ARGV[7] + 0
local applies = action == RESOLVE_FORGET or is == UNCERTAIN
if action == RESOLVE_RETAIN then
  applies = is == COMPLETED
elseif from ~= 0 then
  applies = is == from
end
if fence ~= ARGV[1] + 0 or not applies or is == CLAIMED and now < till then
  return {REFUSED, now, till, is, fence}
end

local keep, rest = ARGV[4] + 0
if action == RESOLVE_RETAIN then
  if keep ~= FOREVER and till >= now + keep then
    return {OK}
  end
  retention, rest = keep == FOREVER and FOREVER or now - end_at + keep, string.sub(raw, HEAD + 1)
  -- include write.lua
  -- include write_despite_oom.lua
  return {OK}
end
token = string.rep('\0', 16) -- no claim has this token, so the former owner cannot change the record
if from == COMPLETED then
  fence, flags = fence + 1, bit.band(flags, NO_ATTEMPT)
end
if action == RESOLVE_COMPLETED or action == RESOLVE_FORGET then
  flags, input = bit.band(flags, TOOK_OVER + NO_ATTEMPT), ''
end
if action == RESOLVE_COMPLETED then
  state, end_at = COMPLETED, now
  retention, tombstone, format = ARGV[4] + 0, ARGV[5] + 0, ARGV[6] + 0
  rest = string.sub(raw, HEAD + 1, HEAD + fingerprint_length + owner_length) .. ARGV[3]
elseif action == RESOLVE_GIVE_UP then
  state, end_at = UNCERTAIN, now
  retention, tombstone = FOREVER, 0
  flags = bit.band(flags, bit.bnot(RECONCILE))
  rest = string.sub(raw, HEAD + 1, HEAD + fingerprint_length + owner_length)
else
  flags = bit.bor(flags, RESOLVED)
  local owner = string.sub(raw, HEAD + fingerprint_length + 1, HEAD + fingerprint_length + owner_length)
  -- include released.lua
  if action == RESOLVE_FORGET then
    retention = 0 -- the record expires at once; the next claim uses only its fence
  elseif string.find(owner, '^WithRerunWindow, first run ') then
    owner_length, rest = #owner, rest .. owner -- only its owner shows that a hold wasn't a run
  end
end
-- include write.lua
-- include write_despite_oom.lua
return {OK, now, string.sub(raw, 1, HEAD)}
