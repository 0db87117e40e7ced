package archive

import (
	"archive/tar"
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// xattrRecord begins the name of an extended attribute, as other tar programs have it.
const xattrRecord = "SCHILY.xattr."

// recordOf is the key of an attribute's PAX record. A key cannot have "=", which is escaped as GNU tar does it.
func recordOf(attribute string) string {
	if strings.ContainsAny(attribute, "=%") {
		attribute = strings.NewReplacer("=", "%3D", "%3D", "%253D", "%25", "%2525").Replace(attribute)
	}
	return xattrRecord + attribute
}

// attributesOf are the extended attributes in a header, by name, without the SELinux label.
func attributesOf(h *tar.Header) map[string]string {
	all := map[string]string{}
	for record, value := range h.PAXRecords {
		if name, ok := strings.CutPrefix(record, xattrRecord); ok && name != beneath.Label {
			if strings.Contains(name, "%") {
				name = strings.NewReplacer("%3D", "=", "%25", "%").Replace(name)
			}
			all[name] = value
		}
	}
	return all
}

// setAttributes sets extended attributes of what is no symbolic link. It does not open it: to open a device does things.
func setAttributes(root *os.Root, name string, all map[string]string) error {
	if len(all) == 0 {
		return nil
	}
	f, err := root.OpenFile(name, unix.O_PATH, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	for attribute, value := range all {
		if err := unix.Setxattr(beneath.Self(int(f.Fd())), attribute, []byte(value), 0); err != nil {
			return fmt.Errorf("set extended attribute %s: %w", attribute, err)
		}
	}
	return nil
}

// removeDefaultACL keeps new files in a directory from inheriting one.
func removeDefaultACL(dir *os.File) error {
	err := unix.Fremovexattr(int(dir.Fd()), beneath.DefaultACL)
	if err != nil && !errors.Is(err, unix.ENODATA) && !errors.Is(err, unix.ENOTSUP) {
		return fmt.Errorf("remove the default ACL of %s: %w", dir.Name(), err)
	}
	return nil
}
