package projectdir

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/rundigitalplatform/rookery/internal/durable"
)

// registryDir, in a peer's data directory, has a file for each project that root has brought up on this machine. Only
// that decides where an edit is written: the records in a namespace are a tenant's to write.
const registryDir = "compose-directories"

// Registration is where root has last run `up` for a project.
type Registration struct {
	// Directory is the project's, and Resolved the same without symlinks.
	Directory, Resolved string
	// OtherEnvFile: the variables did not come from the directory's .env.
	OtherEnvFile bool
}

// Register durably notes the directory of a namespace's project. It writes nothing if that is noted already.
func Register(dataDir, namespace, directory string, otherEnvFile bool) error {
	resolved, err := filepath.EvalSymlinks(directory)
	if err != nil {
		return err
	}
	text, _ := json.Marshal(Registration{directory, resolved, otherEnvFile}) // strings cannot fail
	file := filepath.Join(dataDir, registryDir, namespace)
	if noted, err := os.ReadFile(file); err == nil && bytes.Equal(noted, text) {
		return nil
	}
	return cmp.Or(os.MkdirAll(filepath.Dir(file), 0o700), durable.Replace(file, text))
}

// Registered returns what [Register] has noted for a namespace. It fails unless that is the given directory.
func Registered(dataDir, namespace, directory string) (r Registration, _ error) {
	if len(validation.IsDNS1123Label(namespace)) > 0 {
		return r, fmt.Errorf("%q is no name of a namespace", namespace)
	}
	text, err := os.ReadFile(filepath.Join(dataDir, registryDir, namespace))
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return r, fmt.Errorf("read where the project's directory is: %w", err)
	} else if err != nil || r.Directory != directory {
		return r, errors.New("root has not run `rookery compose up` there with this version")
	}
	return r, nil
}
