package render

import (
	"fmt"
	"path"
	"strings"

	"github.com/rundigitalplatform/rookery/apps/delivery/sops"
)

// refer is [load.Options.Refer]. It uses the files that the library reads by itself, and refuses what that would
// resolve against this machine.
func (p *project) refer(key, dir, written string) error {
	switch name := joinUnlessAbsolute(p.relative(dir), written); {
	case key == "volumes":
		if source, _, _ := strings.Cut(written, ":"); strings.HasPrefix(source, "~") {
			return fmt.Errorf("a source has no home directory to mount: write %s as an absolute path", source)
		}
	case key == "device":
		if strings.HasPrefix(written, ".") || strings.HasPrefix(written, "~") {
			return fmt.Errorf("volumes: write the device %s as an absolute path of the peers", written)
		}
	case p.unknown(written):
		return fmt.Errorf("%s depends on a variable, so it cannot be read for every site: give it a value", written)
	case key == "env_file":
		in, err := p.optionalEnvFile(name)
		if err == nil && in.encrypted {
			return fmt.Errorf("%s is encrypted, which the env file of an include cannot be: move its variables to %s",
				name, path.Join(p.dir, ".env"))
		}
		return err
	case key != "project_directory":
		real, content, err := p.peek(name)
		if err != nil {
			return err
		}
		if p.used[real] = true; key != "extends" { // that may be another project's
			p.claims[real] = true
		}
		if sops.Encrypted(content) {
			return encryptedWhole(name)
		}
	}
	return nil
}

func encryptedWhole(name string) error {
	return fmt.Errorf("%s is encrypted as a whole: move its secrets to an encrypted .env or env_file", name)
}
