package memory

// perFrame is how many members a frame has, a power of two.
const perFrame = 1 << frameBits

const frameBits = 7

// handle packs a frame number and a member index into 32 bits. Unlike pointers, millions of handles
// cost the garbage collector nothing. Zero means none.
type handle uint32

func (h handle) frame() uint32 { return uint32(h >> frameBits) }

func (h handle) member() int { return int(h & (perFrame - 1)) }

func newHandle(frame uint32, member int) handle { return handle(frame<<frameBits) | handle(member) }

// frames is a table of frames (pages or tombstone blocks), numbered from 1, with a free list.
type frames[T any] struct {
	all  []*T
	free []uint32
}

// add returns the number of frame.
func (f *frames[T]) add(frame *T) uint32 {
	if n := len(f.free); n > 0 {
		number := f.free[n-1]
		f.free, f.all[number] = f.free[:n-1], frame
		return number
	}
	if len(f.all) == 0 {
		f.all = append(f.all, nil)
	}
	if len(f.all) >= 1<<(32-frameBits) {
		panic("memory queue: more than four billion ids at a time")
	}
	f.all = append(f.all, frame)
	return uint32(len(f.all) - 1)
}

func (f *frames[T]) at(number uint32) *T { return f.all[number] }

func (f *frames[T]) drop(number uint32) {
	f.all[number] = nil
	if len(f.free)+2 == len(f.all) { // that was the last one
		f.all, f.free = nil, nil
		return
	}
	f.free = append(f.free, number)
}
