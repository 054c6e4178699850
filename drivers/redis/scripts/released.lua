-- Included where a record is released. The record then remembers the fence, the generation, the attempt and
-- the fingerprint for the duration keep, but at least for FENCE_MEMORY. With an input, it does not expire.

if input ~= '' then
  keep = FOREVER
end
state, end_at, owner_length, rest = RELEASED, now, 0, string.sub(raw, HEAD + 1, HEAD + fingerprint_length)
retention, tombstone = keep, 0
if keep ~= FOREVER and keep < FENCE_MEMORY then
  retention = FENCE_MEMORY
end
