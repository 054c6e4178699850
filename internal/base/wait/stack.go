package wait

// GrowStack makes a new goroutine's stack large enough for a store's client. Call it first, because
// the runtime grows a stack by copying it, which is cheap only while it's empty.
func GrowStack() { reserveLargeFrame(0) }

// reserveLargeFrame has a large stack frame. The runtime grows the stack before the function
// starts, so it doesn't need to write to the frame.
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
