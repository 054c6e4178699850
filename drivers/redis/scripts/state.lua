-- Reads the fields of the record, and finds out its present state. Every script contains this file, after
-- read.lua. It ends the script if the record cannot be used. record.go describes the layout.

local LAYOUT, HEAD = '>c4BBBBBI2I4I4c16i8i8i8i8i8i8B', 84
local CLAIMED, COMPLETED, UNCERTAIN, EXPIRED, RELEASED = 1, 2, 3, 4, 5
local TAKE_OVER = 1
local TOOK_OVER, STEPS_KEPT, HAS_STEPS, RESOLVED, NO_ATTEMPT, RECONCILE = 1, 2, 4, 8, 16, 32 -- see record.go
local FENCE_MEMORY = 600000000
local FOREVER, NEVER = -1, 9007199254740992 -- Lua counts exactly up to here
local OK, OWN, ALREADY, REFUSED, LOST, NEWER, CORRUPT = 10, 11, 12, 13, 14, 15, 16

if type(raw) == 'table' then
  if string.find(raw.err, 'WRONGTYPE', 1, true) then
    return {CORRUPT}
  end
  return raw
end

-- The fields of the record. While it is claimed, end_at is the end of the lease.
local magic, layout, state, on_lapse, guarantee, flags, fingerprint_length, attempt, format
local token, fence, generation, claimed_at, end_at, retention, tombstone, owner_length
-- The present state, and the end of that state (NEVER or later: it does not end). 0: there is no record, or
-- it has expired.
local is, till = 0, NEVER
local kept -- the retention; NEVER if it does not end
local input = '' -- of a function that can be resumed

if raw then
  -- include firstformat.lua
  if #raw < HEAD then
    -- A newer layout may be shorter.
    if #raw > 4 and string.sub(raw, 1, 4) == 'idem' and string.byte(raw, 5) > 1 then
      return {NEWER}
    end
    return {CORRUPT, string.sub(raw, 1, 4)}
  end
  magic, layout, state, on_lapse, guarantee, flags, fingerprint_length, attempt, format,
    token, fence, generation, claimed_at, end_at, retention, tombstone, owner_length = struct.unpack(LAYOUT, raw)
  local rest = #raw - HEAD - fingerprint_length - owner_length
  if layout == 2 and state ~= COMPLETED and rest > 0 then
    input = string.sub(raw, -rest)
    layout, rest = 1, 0
  end
  if magic == 'idem' and layout > 1 then
    return {NEWER}
  end
  if magic ~= 'idem' or layout ~= 1 or state < CLAIMED or state == EXPIRED or state > RELEASED
    or on_lapse < 1 or on_lapse > 2 or guarantee < 1 or guarantee > 3 or attempt < 1 or format < 1
    or generation < 1 or fence < generation or claimed_at < 1 or end_at < 1
    or retention < FOREVER or tombstone < FOREVER
    or rest < 0 or (rest > 0) ~= (state == COMPLETED) then
    return {CORRUPT, magic}
  end
  is, till, kept = state, end_at, retention == FOREVER and NEVER or retention
  if state == RELEASED then
    till = end_at + kept
    if now >= till then
      is, till = 0, NEVER
    end
  elseif state ~= CLAIMED or (now >= end_at and on_lapse ~= TAKE_OVER) then
    if state == CLAIMED then
      is = UNCERTAIN
    end
    till = end_at + kept
    if now >= till then
      is, till = EXPIRED, till + (tombstone == FOREVER and NEVER or tombstone)
      if now >= till then
        is, till = 0, NEVER
      end
    end
  end
end
