package archive

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// An ACL in an extended attribute is a version, and entries of a tag, permissions and an ID: see the kernel's
// include/uapi/linux/posix_acl_xattr.h.
const aclHeader, aclEntry = 4, 8

// addACLRecord adds the text of an attribute that is an ACL. `tar --acls` reads that, and clears the ACL without it.
func addACLRecord(records map[string]string, attribute string, value []byte) error {
	if attribute != beneath.AccessACL && attribute != beneath.DefaultACL {
		return nil
	}
	if len(value)%aclEntry != aclHeader {
		return fmt.Errorf("%s has %d bytes, which no ACL has", attribute, len(value))
	}
	var text strings.Builder
	for entry := range slices.Chunk(value[aclHeader:], aclEntry) {
		switch tag, id := binary.LittleEndian.Uint16(entry), binary.LittleEndian.Uint32(entry[4:]); tag {
		case 0x01:
			text.WriteString("user::")
		case 0x02:
			fmt.Fprintf(&text, "user:%d:", id)
		case 0x04:
			text.WriteString("group::")
		case 0x08:
			fmt.Fprintf(&text, "group:%d:", id)
		case 0x10:
			text.WriteString("mask::")
		case 0x20:
			text.WriteString("other::")
		default:
			return fmt.Errorf("%s has the unknown tag %#x", attribute, tag)
		}
		text.WriteString([]string{"---", "--x", "-w-", "-wx", "r--", "r-x", "rw-", "rwx"}[entry[2]&7] + "\n")
	}
	records["SCHILY.acl."+strings.TrimPrefix(attribute, "system.posix_acl_")] = text.String()
	return nil
}
