package podoptions

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// matches compiles its pattern at each call, so that a daemon without such pods holds none.
func matches(pattern, text string) bool {
	return regexp.MustCompile(`^(?:` + pattern + `)$`).MatchString(text)
}

// checkAccount checks the name or number of one user or group.
func checkAccount(name string) error {
	if matches(`[+-]?[0-9]+`, name) {
		if _, err := strconv.ParseUint(name, 10, 31); err != nil {
			return errors.New("an ID must be between 0 and 2147483647")
		}
		return nil
	}
	if !matches(`[\pL\pN_][\pL\pN_.@$-]*`, name) {
		return errors.New("must be a name or a number")
	}
	return nil
}

func checkUser(text string) error {
	user, group, found := strings.Cut(text, ":")
	if err := checkAccount(user); err != nil || !found {
		return err
	}
	return checkAccount(group)
}

func checkSignal(text string) error {
	const names = `ABRT|ALRM|BUS|CHLD|CLD|CONT|FPE|HUP|ILL|INT|IO|IOT|KILL|PIPE|POLL|PROF|PWR|QUIT|SEGV|STKFLT|STOP|SYS|` +
		`TERM|TRAP|TSTP|TTIN|TTOU|URG|USR1|USR2|VTALRM|WINCH|XCPU|XFSZ|RTMIN(\+([1-9]|1[0-5]))?|RTMAX(-([1-9]|1[0-4]))?`
	if !matches(`(?i:(SIG)?(`+names+`))|[1-9]|[1-5][0-9]|6[0-4]`, text) {
		return errors.New("must be a signal such as SIGQUIT, or its number")
	}
	return nil
}

// IsCDIName tells whether text has the form of a CDI device's name, VENDOR/CLASS=NAME.
func IsCDIName(text string) bool {
	return matches(`[a-zA-Z]([\w.-]*[a-zA-Z0-9])?/[a-zA-Z]([\w.-]*[a-zA-Z0-9])?=[a-zA-Z0-9]([\w.:-]*[a-zA-Z0-9])?`, text)
}

func isPermissions(text string) bool {
	once := func(letter string) bool { return strings.Count(text, letter) <= 1 }
	return strings.Trim(text, "rwm") == "" && once("r") && once("w") && once("m")
}

// TmpfsOptions are the mount options of a tmpfs. As in Docker it is noexec, nosuid and nodev unless they say otherwise.
type TmpfsOptions struct {
	ReadOnly, Exec, SUID, Dev bool
	// Data are the options of tmpfs(5) itself, as KEY=VALUE: size, mode, uid, gid, nr_inodes.
	Data []string
}

// ParseTmpfs reads options that are separated by commas. Of two that contradict each other the later one counts.
func ParseTmpfs(text string) (TmpfsOptions, error) {
	var o TmpfsOptions
	patterns := map[string]string{
		"size": `[0-9]{1,18}[kKmMgGtT%]?`, "nr_inodes": `[0-9]{1,18}[kKmMgG]?`,
		"mode": `0*[0-7]{1,4}`, "uid": `[0-9]{1,9}`, "gid": `[0-9]{1,9}`,
	}
	for option := range strings.SplitSeq(text, ",") {
		switch key, value, _ := strings.Cut(option, "="); {
		case option == "" || option == "defaults":
		case option == "ro" || option == "rw":
			o.ReadOnly = option == "ro"
		case option == "exec" || option == "noexec":
			o.Exec = option == "exec"
		case option == "suid" || option == "nosuid":
			o.SUID = option == "suid"
		case option == "dev" || option == "nodev":
			o.Dev = option == "dev"
		case patterns[key] != "" && matches(patterns[key], value):
			o.Data = slices.DeleteFunc(o.Data, func(have string) bool { return strings.HasPrefix(have, key+"=") })
			o.Data = append(o.Data, option)
		default:
			return TmpfsOptions{}, fmt.Errorf("%q is not an option of a tmpfs, such as size=64m, mode=1777, uid=1000, "+
				"gid=1000, nr_inodes=10k, ro, exec, suid or dev", option)
		}
	}
	return o, nil
}

// DeviceRule allows access to devices by their numbers.
type DeviceRule struct {
	Type         string // "c", "b", or "a" for both
	Major, Minor *int64 // nil: any
	Access       string // letters of "rwm"
}

// ParseDeviceRule reads a rule as the devices controller of cgroups has it: "c 189:* rwm".
func ParseDeviceRule(text string) (DeviceRule, error) {
	if !matches(`[abc] ([0-9]{1,9}|\*):([0-9]{1,9}|\*) [rwm]{1,3}`, text) {
		return DeviceRule{}, errors.New(`must be a type, device numbers and permissions, such as "c 189:* rwm"`)
	}
	number := func(text string) *int64 {
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return &n
		}
		return nil // *
	}
	fields := strings.Fields(text)
	major, minor, _ := strings.Cut(fields[1], ":")
	return DeviceRule{Type: fields[0], Major: number(major), Minor: number(minor), Access: fields[2]}, nil
}
