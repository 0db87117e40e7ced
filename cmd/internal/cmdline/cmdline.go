// Package cmdline removes secrets from the command line that the kernel shows of this process. Every local user can
// read that command line with ps.
package cmdline

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"unsafe"
)

// HideSecrets overwrites tokens and passwords in the arguments that other processes see. [os.Args] keeps the real
// values. Call it first in main: a string that was taken from os.Args earlier changes with the overwritten memory.
func HideSecrets() {
	for i, shown := range redact(os.Args) {
		if arg := os.Args[i]; shown != arg {
			os.Args[i] = strings.Clone(arg)
			// The runtime does not copy the arguments, so arg is the memory that /proc/PID/cmdline reads.
			copy(unsafe.Slice(unsafe.StringData(arg), len(arg)), shown)
		}
	}
}

// redact returns args with each byte of a secret replaced by an asterisk.
func redact(args []string) []string {
	secretFlags := []string{"--token", "--kube-token", "--password", "--docker-password", "--from-literal"}
	shown := make([]string, len(args))
	for i, arg := range args {
		switch flag, value, _ := strings.Cut(arg, "="); {
		case i > 0 && slices.Contains(secretFlags, args[i-1]):
			shown[i] = stars(arg)
		case value != "" && slices.Contains(secretFlags, flag):
			shown[i] = flag + "=" + stars(value)
		default:
			shown[i] = withoutLogin(arg)
		}
	}
	return shown
}

// withoutLogin hides the user and password of the URLs in an argument.
func withoutLogin(arg string) string {
	if !strings.Contains(arg, "://") {
		return arg
	}
	return regexp.MustCompile(`://[^/@]+@`).ReplaceAllStringFunc(arg, func(login string) string {
		return "://" + stars(login[len("://"):len(login)-1]) + "@"
	})
}

func stars(secret string) string { return strings.Repeat("*", len(secret)) }
