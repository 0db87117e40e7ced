// Package expand replaces $(NAME) in the fields of a container as kubelet does, but within a limit: variables that
// refer to each other grow exponentially, in the daemon's memory.
package expand

import (
	"fmt"

	"k8s.io/kubernetes/third_party/forked/golang/expansion"
)

// maxBytes is the most that Linux starts a program with, in arguments and environment together.
const maxBytes = 6 << 20

// Budget counts the bytes that references have stood for. Its zero value is ready for use.
type Budget struct{ spent int }

// Text expands one text. The result is incomplete if [Budget.Err] fails afterwards.
func (b *Budget) Text(text string, mapping func(name string) string) string {
	return expansion.Expand(text, func(name string) string {
		if b.spent > maxBytes {
			return ""
		}
		value := mapping(name)
		b.spent += len(value)
		return value
	})
}

// Err is not nil once the limit has been passed.
func (b *Budget) Err() error {
	if b.spent > maxBytes {
		return fmt.Errorf("references such as $(NAME) expand to more than %d MiB: mount large values as files", maxBytes>>20)
	}
	return nil
}
