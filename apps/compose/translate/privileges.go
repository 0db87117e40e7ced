package translate

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	v1 "k8s.io/api/core/v1"
)

// capabilityNames are those of capabilities(7), and ALL.
const capabilityNames = `ALL AUDIT_CONTROL AUDIT_READ AUDIT_WRITE BLOCK_SUSPEND BPF CHECKPOINT_RESTORE CHOWN DAC_OVERRIDE
	DAC_READ_SEARCH FOWNER FSETID IPC_LOCK IPC_OWNER KILL LEASE LINUX_IMMUTABLE MAC_ADMIN MAC_OVERRIDE MKNOD NET_ADMIN
	NET_BIND_SERVICE NET_BROADCAST NET_RAW PERFMON SETFCAP SETGID SETPCAP SETUID SYSLOG SYS_ADMIN SYS_BOOT SYS_CHROOT
	SYS_MODULE SYS_NICE SYS_PACCT SYS_PTRACE SYS_RAWIO SYS_RESOURCE SYS_TIME SYS_TTY_CONFIG WAKE_ALARM`

// maxSeccompProfile leaves room among a pod's annotations, which may have 256 KiB. Docker's own profile has 10 KiB.
const maxSeccompProfile = 64 << 10

func (t *translation) setPrivileges(s *service) {
	sc := s.container.SecurityContext
	if s.ReadOnly {
		sc.ReadOnlyRootFilesystem = new(true)
	}
	add, drop := t.capabilities(s, "cap_add", s.CapAdd), t.capabilities(s, "cap_drop", s.CapDrop)
	// Docker adds what is in both lists; Podman refuses it.
	drop = slices.DeleteFunc(drop, func(name v1.Capability) bool { return slices.Contains(add, name) })
	if s.Privileged {
		sc.Privileged = new(true)
		t.beyondBaseline(s.key("privileged"))
	} else if len(add)+len(drop) > 0 {
		sc.Capabilities = &v1.Capabilities{Add: add, Drop: drop}
	}
	s.options.RawSockets = !t.confined() || t.site.RawSockets
	if t.site.PodSecurity == "restricted" { // it demands that these are said, and Compose has no keys for them
		sc.RunAsNonRoot = new(true)
		sc.SeccompProfile = &v1.SeccompProfile{Type: v1.SeccompProfileTypeRuntimeDefault}
	}
	for _, option := range s.SecurityOpt {
		t.setSecurityOption(s, option)
	}
}

// capabilities returns the names in Kubernetes' spelling, sorted.
func (t *translation) capabilities(s *service, key string, names []string) (all []v1.Capability) {
	known := strings.Fields(capabilityNames)
	for _, written := range names {
		name := strings.TrimPrefix(strings.ToUpper(written), "CAP_")
		if !slices.Contains(known, name) {
			hint := suggestion(name, strings.Fields(strings.ToLower(capabilityNames)))
			t.refuse(s.key(key), "%q is not a capability%s", written, hint)
			continue
		}
		all = append(all, v1.Capability(name))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// setSecurityOption reads NAME=VALUE, or the older NAME:VALUE.
func (t *translation) setSecurityOption(s *service, option string) {
	name, value := option, ""
	if i := strings.IndexAny(option, "=:"); i >= 0 {
		name, value = option[:i], option[i+1:]
	}
	sc, key := s.container.SecurityContext, s.key("security_opt")
	on, notBoolean := strconv.ParseBool(cmp.Or(value, "true"))
	switch {
	case name == "no-new-privileges" && notBoolean == nil:
		if on && s.Privileged {
			t.warn(key, "no-new-privileges has no effect: Kubernetes does not combine it with privileged")
		} else if on {
			sc.AllowPrivilegeEscalation = new(false)
		}
	case name == "seccomp" && value != "":
		t.setSeccomp(s, value)
	case name == "apparmor" && value == "unconfined":
		sc.AppArmorProfile = &v1.AppArmorProfile{Type: v1.AppArmorProfileTypeUnconfined}
	case name == "apparmor" && value == "docker-default":
	case name == "apparmor" && strings.TrimSpace(value) != "":
		sc.AppArmorProfile = &v1.AppArmorProfile{
			Type: v1.AppArmorProfileTypeLocalhost, LocalhostProfile: new(strings.TrimSpace(value)),
		}
		t.note(key, "the AppArmor profile %q has to be loaded on every peer that may run this service", value)
	case name == "label" || option == "disable":
		t.setLabel(s, cmp.Or(value, name))
	case name == "systempaths" && value == "unconfined", name == "unmask" && strings.EqualFold(value, "all"):
		s.options.UnmaskPaths = true
	case name == "writable-cgroups" && notBoolean == nil && !on:
	default:
		t.refuse(key, "%q is not supported: use no-new-privileges, seccomp=, apparmor=, "+
			"label= or systempaths=unconfined", option)
	}
}

// setSeccomp sends a profile's file along in the pod's options, as Docker Compose sends it to its daemon.
func (t *translation) setSeccomp(s *service, value string) {
	switch value {
	case "builtin":
		return
	case "unconfined":
		s.container.SecurityContext.SeccompProfile = &v1.SeccompProfile{Type: v1.SeccompProfileTypeUnconfined}
		return
	}
	file := path.Clean(value)
	if !path.IsAbs(file) {
		file = path.Join(t.project.WorkingDir, file)
	}
	var compact bytes.Buffer
	text, err := fs.ReadFile(t.site.Files, strings.TrimPrefix(file, "/"))
	if err == nil {
		err = json.Compact(&compact, bytes.TrimPrefix(text, []byte("\ufeff")))
	}
	switch key := s.key("security_opt"); {
	case err != nil:
		t.refuse(key, "the seccomp profile %q cannot be read: %v", file, err)
	case compact.Len() > maxSeccompProfile:
		t.refuse(key, "the seccomp profile %q is larger than %d KiB: shorten it", file, maxSeccompProfile>>10)
	default:
		s.options.Seccomp = compact.String()
	}
}

// setLabel sets a part of the SELinux label. For "disable" Kubernetes has the type that is not confined.
func (t *translation) setLabel(s *service, value string) {
	if value == "disable" {
		value = "type:spc_t"
	}
	sc := s.container.SecurityContext
	label := cmp.Or(sc.SELinuxOptions, &v1.SELinuxOptions{})
	name, value, _ := strings.Cut(strings.Replace(value, "=", ":", 1), ":")
	part := map[string]*string{"user": &label.User, "role": &label.Role, "type": &label.Type, "level": &label.Level}[name]
	if part == nil || value == "" {
		t.refuse(s.key("security_opt"), "%q is no part of an SELinux label: write label=disable, or label=type:NAME, "+
			"likewise with user, role and level", name)
		return
	}
	*part, sc.SELinuxOptions = value, label
}
