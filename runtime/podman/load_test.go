package podman

import (
	"errors"
	"testing"
)

func TestLoadErrorBlamesOnlyAWrongFile(t *testing.T) {
	for cause, kept := range map[string]bool{"archive/tar: invalid tar header": false, "no space left on device": true} {
		err := errors.New(" * oci-archive: creating temp directory: " + cause +
			"\n * docker-archive: loading tar component manifest.json: file does not exist")
		if got := loadError(err); errors.Is(got, err) != kept {
			t.Errorf("%s: %v", cause, got)
		}
	}
}
