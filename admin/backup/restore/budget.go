package restore

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// A backup is compressed, and may be anybody's file. No fixed limit would let every real one through, so what is kept
// of it is bounded by the size of the file, and what the user asks to have restored by the memory of the machine.
const (
	// freeBytes, and keptPerByte for each byte of the file, may be kept to verify it. That is encrypted Secrets, which
	// do not compress, and PersistentVolumes and names, which come to a twentieth at best.
	freeBytes, keptPerByte = 4 << 20, 100
	// perKey is what a key takes in memory beside its bytes.
	perKey = 256
	// maxVolume bounds a stored PersistentVolume: twice what its annotations may have.
	maxVolume = 512 << 10
	// perValue is what a value of a decoded object takes in memory at most, about.
	perValue = 64
)

var errInflated = errors.New("it unpacks to far more Secrets, volumes and namespaces than a real backup of its size has")

// budget counts the bytes that are read from a file, and the memory that is kept for them.
type budget struct {
	file           io.Reader
	memory         int64 // of the machine
	read           int64
	kept, restored int64
}

func newBudget(file io.Reader) (*budget, error) {
	var machine unix.Sysinfo_t
	if err := unix.Sysinfo(&machine); err != nil {
		return nil, fmt.Errorf("ask how much memory this machine has: %w", err)
	}
	return &budget{file: file, memory: (int64(machine.Totalram) + int64(machine.Totalswap)) * int64(machine.Unit)}, nil
}

func (b *budget) Read(p []byte) (int, error) {
	n, err := b.file.Read(p)
	b.read += int64(n)
	return n, err
}

// keep accounts for bytes that are kept to verify the file.
func (b *budget) keep(n int) error {
	if b.kept += int64(n) + perKey; b.kept > freeBytes+keptPerByte*b.read {
		return errInflated
	}
	return nil
}

// restore accounts for bytes that are to be restored. The garbage collector needs as much again.
func (b *budget) restore(n int) error {
	b.restored += int64(n) + perKey
	return b.fits()
}

func (b *budget) fits() error {
	if 2*b.restored > b.memory {
		return fmt.Errorf("what is to be restored needs more than the %d MiB of memory that this machine has: "+
			"use a larger one", b.memory>>20)
	}
	return nil
}

// explain keeps a lack of memory from being told as damage.
func (b *budget) explain(err error) error {
	if lack := b.fits(); lack != nil {
		return lack
	}
	return err
}

// ReadState reads a backup with its State, for the restore of a whole cluster; of o, Key and Salvage count. The state
// stays compressed until it has proved to be well-formed, whole and small enough for this machine.
func ReadState(file io.Reader, o Options) (*backup.Backup, error) {
	budget, err := newBudget(file)
	if err != nil {
		return nil, err
	}
	return readState(budget, o)
}

func readState(budget *budget, o Options) (*backup.Backup, error) {
	var packed bytes.Buffer
	packer, err := zstd.NewWriter(&packed, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	var size int64
	b, err := o.scan(budget, backup.Visitor{State: func(state io.Reader) error {
		counted := &io.LimitedReader{R: state, N: math.MaxInt64}
		err := raftstore.WalkExport(io.TeeReader(counted, packer), func(kv *raftstore.KV) error {
			return budget.restore(len(kv.Key) + len(kv.Value))
		})
		size = math.MaxInt64 - counted.N // without what may follow the last key
		return errors.Join(err, packer.Close())
	}})
	if err != nil {
		return nil, budget.explain(err)
	}
	if err := checkIdentity(b.Identity); err != nil {
		return nil, fmt.Errorf("the backup is damaged: %w", err)
	}
	unpacker, err := zstd.NewReader(&packed, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	defer unpacker.Close()
	b.State = make([]byte, size)
	if _, err := io.ReadFull(unpacker, b.State); err != nil {
		return nil, fmt.Errorf("unpack the state: %w", err)
	}
	return b, nil
}

func (o Options) scan(file io.Reader, visit backup.Visitor) (*backup.Backup, error) {
	if o.Salvage {
		return backup.Salvage(file, o.Key, visit)
	}
	return backup.Scan(file, o.Key, visit)
}
