package tuning

import "testing"

func TestTidierDecides(t *testing.T) {
	var tidy tidier
	var ever uint64
	for _, tt := range []struct {
		what      string
		allocated uint64 // MB
		times     int
		want      bool
	}{
		{"a burst", 500, 3, false},
		{"after it", 1, 1, true},
		{"at rest", 1, afterglow - 2, false},
		{"when the watch history has aged", 1, 1, true},
		{"at rest for good", 1, 1000, false},
		{"some work", 20, 10, false},
		{"after that", 1, 1, true},
		{"a burst in a large cluster", 500, 1, false},
		{"after it", 50, 1, true},
		{"the large cluster at rest", 50, 1000, false},
	} {
		for range tt.times {
			if ever += tt.allocated << 20; tidy.due(ever) != tt.want {
				t.Fatalf("%s: want %t", tt.what, tt.want)
			}
		}
	}
}
