package mountpoint

import (
	"errors"
	"os"
	"testing"
)

func TestFstab(t *testing.T) {
	points := listed(`UUID=1 / ext4 defaults 0 1
#nas:/old /mnt/old nfs
/dev/sda2 none swap sw
nas:/x	/mnt/nas/ nfs nofail
LABEL=usb /mnt/nas/my\040disk ext4`)
	for dir, want := range map[string]string{
		"/mnt/nas": "/mnt/nas", "/mnt/nas/a": "/mnt/nas", "/mnt/nas2": "/", "/mnt/old": "/", "/mnt/nas/my disk/a": "/mnt/nas/my disk",
	} {
		if got := nearest(dir, points); got != want {
			t.Errorf("%s is on %s, want %s", dir, got, want)
		}
	}
}

func TestALinkToAMissingDisk(t *testing.T) {
	disk, link := t.TempDir(), t.TempDir()+"/link"
	if err := os.Symlink(disk+"/data", link); err != nil {
		t.Fatal(err)
	}
	if _, err := Of(link, disk); !errors.Is(err, Unmounted{disk + "/data", disk}) {
		t.Error(err)
	}
}
