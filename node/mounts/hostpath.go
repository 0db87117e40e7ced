package mounts

import (
	"errors"
	"fmt"
	"os"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// ErrHostPath is about a path of the machine that is missing, or of another type than its volume says.
var ErrHostPath = errors.New("hostPath type check failed")

// absent tells whether a volume is an optional hostPath that this machine lacks.
func absent(v *v1.Volume, options podoptions.Volume) bool {
	if v == nil || v.HostPath == nil || !options.Optional {
		return false
	}
	_, err := os.Stat(v.HostPath.Path)
	return errors.Is(err, os.ErrNotExist)
}

// hostPath checks, and where its type says so creates, the path. A path without a
// type is created as a directory when it is missing, as container engines do.
func (m *Manager) hostPath(src *v1.HostPathVolumeSource) error {
	kind := v1.HostPathUnset
	if src.Type != nil {
		kind = *src.Type
	}
	info, err := os.Stat(src.Path)
	missing := errors.Is(err, os.ErrNotExist)
	if err != nil && !missing {
		return fmt.Errorf("hostPath: %w", err)
	}
	switch kind {
	case v1.HostPathUnset, v1.HostPathDirectoryOrCreate:
		if missing {
			return m.create(src.Path, true)
		}
		if kind == v1.HostPathUnset || info.IsDir() {
			return nil
		}
	case v1.HostPathFileOrCreate:
		if missing {
			return m.create(src.Path, false)
		}
		if info.Mode().IsRegular() {
			return nil
		}
	default:
		if missing {
			return fmt.Errorf("%w, %s is not a %s, unable to determine its type: path %q does not exist", ErrHostPath, src.Path, called(kind), src.Path)
		}
		if isKind(info.Mode(), kind) {
			return nil
		}
	}
	return fmt.Errorf("%w: %s is not a %s, it's a %s", ErrHostPath, src.Path, called(kind), kindOf(info.Mode()))
}

// called is a type in kubelet's words.
func called(kind v1.HostPathType) string {
	switch kind {
	case v1.HostPathDirectory, v1.HostPathDirectoryOrCreate:
		return "directory"
	case v1.HostPathFile, v1.HostPathFileOrCreate:
		return "file"
	case v1.HostPathSocket:
		return "socket file"
	case v1.HostPathCharDev:
		return "character device"
	case v1.HostPathBlockDev:
		return "block device"
	}
	return string(kind)
}

func kindOf(mode os.FileMode) string {
	for _, kind := range []v1.HostPathType{v1.HostPathDirectory, v1.HostPathFile, v1.HostPathSocket, v1.HostPathCharDev, v1.HostPathBlockDev} {
		if isKind(mode, kind) {
			return string(kind)
		}
	}
	return mode.Type().String()
}

func isKind(mode os.FileMode, kind v1.HostPathType) bool {
	switch kind {
	case v1.HostPathDirectory:
		return mode.IsDir()
	case v1.HostPathFile:
		return mode.IsRegular()
	case v1.HostPathSocket:
		return mode&os.ModeSocket != 0
	case v1.HostPathCharDev:
		return mode&os.ModeCharDevice != 0
	case v1.HostPathBlockDev:
		return mode&os.ModeDevice != 0 && mode&os.ModeCharDevice == 0
	}
	return false
}
