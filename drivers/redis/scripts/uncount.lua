-- Included where a claim does not count as an attempt. The stored attempt is never below 1.

if attempt > 1 then
  attempt = attempt - 1
else
  flags = bit.bor(flags, NO_ATTEMPT)
end
