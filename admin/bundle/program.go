package bundle

import (
	"archive/tar"
	"compress/gzip"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
)

// machineOf is how an ELF file names an architecture that rookery is built for.
func machineOf(arch string) (elf.Machine, bool) {
	machine, ok := map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64, "arm": elf.EM_ARM}[arch]
	return machine, ok
}

// extractProgram writes to path the rookery of a version and architecture, from the archive or the Debian package of
// it in dir. Both are as `make packages` writes them.
func extractProgram(dir, version, arch, path string) error {
	archive := fmt.Sprintf("rookery-%s-linux-%s.tar.gz", version, arch)
	deb := fmt.Sprintf("rookery_%s_%s.deb", version, map[bool]string{true: "armhf", false: arch}[arch == "arm"])
	for _, name := range []string{archive, deb} {
		f, err := os.Open(filepath.Join(dir, name))
		if dir == "" || errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		defer f.Close()
		var packed io.Reader = f
		if name == deb {
			packed, err = debData(f)
		}
		if err == nil {
			err = copyProgram(packed, path, arch)
		}
		if err != nil {
			return fmt.Errorf("read %s: %w", f.Name(), err)
		}
		return nil
	}
	return fmt.Errorf("give --packages a directory with %s or %s (`make packages ARCHS=%s` makes both)", deb, archive, arch)
}

// debData finds the files of a Debian package, which is an ar(5) archive.
func debData(deb io.ReaderAt) (io.Reader, error) {
	const magic, headerSize = "!<arch>\n", 60
	header := make([]byte, headerSize)
	for at := int64(len(magic)); ; {
		if _, err := deb.ReadAt(header, at); err != nil {
			return nil, fmt.Errorf("look for its data.tar.gz: %w", err)
		}
		size, err := strconv.ParseUint(strings.TrimSpace(string(header[48:58])), 10, 40)
		if err != nil {
			return nil, errors.New("it is not a Debian package")
		}
		if strings.HasPrefix(string(header), "data.tar.gz") {
			return io.NewSectionReader(deb, at+headerSize, int64(size)), nil
		}
		at += headerSize + int64(size+size%2)
	}
}

// copyProgram writes the executable file called rookery of a compressed tar file to a path.
func copyProgram(packed io.Reader, to, arch string) error {
	plain, err := gzip.NewReader(packed)
	if err != nil {
		return err
	}
	files := tar.NewReader(plain)
	for {
		head, err := files.Next()
		if err != nil {
			return fmt.Errorf("look for the program: %w", err)
		}
		if head.Typeflag == tar.TypeReg && path.Base(head.Name) == Program && head.Mode&0o100 != 0 {
			break
		}
	}
	f, err := os.Create(to)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := io.Copy(f, files); err != nil {
		return err
	}
	if _, err := io.Copy(io.Discard, plain); err != nil { // the checksum is at the end
		return err
	}
	program, err := elf.NewFile(f)
	if want, _ := machineOf(arch); err != nil || program.Machine != want {
		return fmt.Errorf("its rookery is not a program for %s", arch)
	}
	return f.Close()
}
