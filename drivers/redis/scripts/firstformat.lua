-- Converts a record of the first format. It has one more byte at offset 9, and no owner. So its format, 1,
-- is at the offsets 16 to 19. In later records, the byte at offset 18 is not 0.
if #raw >= HEAD and string.sub(raw, 17, 20) == '\0\0\0\1' and string.sub(raw, 1, 5) == 'idem\1' then
  raw = string.sub(raw, 1, 9) .. string.sub(raw, 11, HEAD) .. '\0' .. string.sub(raw, HEAD + 1)
end
