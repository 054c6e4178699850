package wait

// GrowStack makes the stack of a new goroutine large enough for the client of a store. Call it first: the runtime grows a
// stack by copying it, which is cheap only while it is empty.
func GrowStack() { reserveLargeFrame(0) }

// reserveLargeFrame has a large stack frame. The runtime grows the stack before the function begins, so the function need not write
// to the frame.
//
//go:noinline
func reserveLargeFrame(used int) byte {
	if used == 0 {
		return 0
	}
	var frame [9 << 10]byte
	frame[used] = 1
	return frame[used/2]
}
