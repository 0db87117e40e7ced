package volume

import (
	"testing"

	storagev1 "k8s.io/api/storage/v1"
)

func TestCheckClass(t *testing.T) {
	for _, tt := range []struct {
		provisioner, key, value string
		valid                   bool
	}{
		{Driver, "every", "1d", true},
		{Driver, "every", "1s", false},
		{Driver, "copies", "3", false},
		{Driver, "replicas", "2", false},
		{"rookery.io/volumes", "copies", "1", false},
		{"driver.longhorn.io", "replicas", "2", true},
		{"nfs.csi.k8s.io", "server", "nas", false},
	} {
		class := &storagev1.StorageClass{Provisioner: tt.provisioner, Parameters: map[string]string{"kind": KindReplicated, tt.key: tt.value}}
		if err := CheckClass(class); (err == nil) != tt.valid {
			t.Errorf("%+v: %v", tt, err)
		}
	}
}
