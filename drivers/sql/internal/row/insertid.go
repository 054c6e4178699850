package row

// InsertTime returns the time that a MySQL INSERT reported as its insert ID, or 0 if the ID can't
// be a time. If someone adds an AUTO_INCREMENT column, the server reports that column's value
// instead. Taking it for the claim's generation would make a retry miss its steps and its commit
// mark.
func InsertTime(insertID int64) int64 {
	const year2001, year2286 = 1e15, 1e16 // in µs
	if insertID < year2001 || insertID > year2286 {
		return 0
	}
	return insertID
}
