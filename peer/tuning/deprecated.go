package memory

import "context"

// ForgetProgram does nothing.
//
// Deprecated: the kernel evicts the pages of a program by itself when it needs the memory.
func ForgetProgram() error { return nil }

// ForgetFiles does nothing.
//
// Deprecated: the kernel evicts the pages of mapped files by itself when it needs the memory.
func ForgetFiles() {}

// Bound returns nil when ctx ends, and does nothing else.
//
// Deprecated: the kernel evicts the pages of mapped files by itself when it needs the memory.
func Bound(ctx context.Context, _ int) error {
	<-ctx.Done()
	return nil
}
