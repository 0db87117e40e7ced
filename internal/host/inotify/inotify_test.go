package inotify

import "testing"

func TestMountHasAWatch(t *testing.T) {
	const (
		btrfs = "inotify wd:1 ino:100 sdev:2d mask:fce ignored_mask:0 fhandle-bytes:14 fhandle-type:4d " +
			"f_handle:0001000000000000070100000000000009000000"
		ext4 = "inotify wd:1a ino:9e7e sdev:800013 mask:fce ignored_mask:0 fhandle-bytes:8 fhandle-type:1 " +
			"f_handle:7e9e0000640d1b6d"
	)
	for _, tt := range []struct {
		line  string
		mount Mount
		want  bool
	}{
		{btrfs, Mount{0, 45, 263}, true},
		{btrfs, Mount{0, 45, 264}, false},
		{btrfs, Mount{0, 46, 263}, false},
		{ext4, Mount{8, 19, 0}, true},
		{ext4, Mount{8, 19, 263}, false},
		{"inotify wd:1 ino:1 sdev:2d mask:fce ignored_mask:0 ", Mount{0, 45, 0}, true},
		{"mnt_id:\t15", Mount{}, false},
	} {
		if w, is := parseWatch(tt.line); (is && tt.mount.has(w)) != tt.want {
			t.Errorf("%v has %q: want %v", tt.mount, tt.line, tt.want)
		}
	}
}
