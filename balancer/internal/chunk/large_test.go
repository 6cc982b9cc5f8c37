package chunk

import "testing"

// It is not parallel, because the limit is that of the whole process.
func TestLargeBuffersAreLimited(t *testing.T) {
	for round := range 2 { // The second round shows that all were given back.
		var borrowed []Large
		for i := range maxLarge + 2 {
			want := largeSize
			if i >= maxLarge {
				want = Size
			}
			buffer := GetLarge()
			if got := len(buffer.Bytes); got != want {
				t.Errorf("buffer %d of round %d has %d bytes, want %d", i, round, got, want)
			}
			borrowed = append(borrowed, buffer)
		}
		for _, buffer := range borrowed {
			buffer.Free()
		}
	}
}
