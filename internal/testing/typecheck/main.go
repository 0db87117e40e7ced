// Typecheck checks the types of packages, and of all that they import, for another architecture. It finds what keeps
// them from compiling there, such as a constant that overflows a 32-bit int, without generating code for Kubernetes.
// `make check` runs it:
//
//	typecheck GOARCH PACKAGE...
package main

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/tools/go/packages"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: typecheck GOARCH PACKAGE...")
		os.Exit(2)
	}
	if err := check(os.Args[1], os.Args[2:]...); err != nil {
		fmt.Fprintf(os.Stderr, "typecheck for %s:\n%v\n", os.Args[1], err)
		os.Exit(1)
	}
}

// check returns all errors of the packages that the patterns match, and of their imports.
func check(arch string, patterns ...string) error {
	roots, err := packages.Load(&packages.Config{
		// With NeedDeps, imports are checked from their source, function bodies included.
		Mode: packages.NeedName | packages.NeedImports | packages.NeedDeps | packages.NeedTypes,
		Env:  append(os.Environ(), "GOARCH="+arch),
	}, patterns...)
	if err != nil {
		return err
	}
	if len(roots) == 0 {
		return fmt.Errorf("no package matches %q", patterns)
	}
	var found []error
	for p := range packages.Postorder(roots) {
		for _, err := range p.Errors {
			found = append(found, err)
		}
	}
	return errors.Join(found...)
}
