package mountpoint

import (
	"testing"

	"github.com/moby/sys/mountinfo"
)

func TestShareAmong(t *testing.T) {
	mounts := []*mountinfo.Info{
		{Mountpoint: "/", FSType: "ext4"}, {Mountpoint: "/mnt/nas", FSType: "autofs"}, {Mountpoint: "/mnt/nas", FSType: "nfs4"},
		{Mountpoint: "/mnt/nas/usb", FSType: "ext4"}, {Mountpoint: "/srv/films", FSType: "cifs"},
	}
	for path, want := range map[string]string{
		"/mnt/nas": "/mnt/nas", "/mnt/nas/photos": "/mnt/nas", "/srv": "/srv/films", "/": "/mnt/nas",
		"/mnt/nas2": "", "/mnt/nas/usb/x": "", "/srv/wiki": "",
	} {
		if got := shareAmong(path, mounts); got != want {
			t.Errorf("%s leads to %q, want %q", path, got, want)
		}
	}
}
