-- Precedes release.lua, and takes its arguments. ARGV[5]: the fence of the claim to undo.
-- Deletes the record if that claim created it, so that nothing remains of another tenant's call.

if not raw or token ~= ARGV[1] or state ~= CLAIMED or fence ~= ARGV[5] + 0 then
  return {LOST}
elseif generation == fence then
  redis.call('SET', KEYS[1], '', 'PXAT', 1) -- unlike DEL, this needs no further permission
  return {OK}
end
