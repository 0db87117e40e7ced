package translate

import (
	"cmp"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// maxGPUs bounds a request's count, each of which becomes a name.
const maxGPUs = 64

// wantedDevice is a device file or a CDI device that a service asks for by a key.
type wantedDevice struct {
	key        string
	file       podoptions.Device // without a path for a CDI device
	cdi        string
	hasOptions bool   // its request has options for a driver
	problem    string // why it cannot be given
}

// wantedDevices are all that a service asks for.
func wantedDevices(s types.ServiceConfig) (all []wantedDevice) {
	for _, d := range s.Devices {
		all = append(all, mappedDevice(d))
	}
	for _, request := range s.Gpus {
		all = append(all, requestedDevices("gpus", request)...)
	}
	if s.Deploy != nil && s.Deploy.Resources.Reservations != nil {
		for _, request := range s.Deploy.Resources.Reservations.Devices {
			all = append(all, requestedDevices("deploy.resources.reservations.devices", request)...)
		}
	}
	if s.Runtime == "nvidia" && !slices.ContainsFunc(all, func(d wantedDevice) bool { return d.cdi != "" }) {
		visible := *cmp.Or(s.Environment["NVIDIA_VISIBLE_DEVICES"], new("all"))
		if !slices.Contains([]string{"", "none", "void"}, visible) {
			all = append(all, requestedDevices("runtime", types.DeviceRequest{IDs: strings.Split(visible, ",")})...)
		}
	}
	return all
}

func mappedDevice(d types.DeviceMapping) wantedDevice {
	// The loader has cut the short form at its colons, also in nvidia.com/gpu=0:1.
	if !path.IsAbs(d.Source) {
		name := d.Source
		if d.Target != "" && d.Target != d.Source && !path.IsAbs(d.Target) {
			name += ":" + d.Target
		}
		return cdiDevice("devices", name)
	}
	if d.Target != "" && strings.Trim(d.Target, "rwm") == "" { // PATH:PERMISSIONS
		d.Target, d.Permissions = "", d.Target
	}
	file := podoptions.Device{Path: path.Clean(d.Source), Target: path.Clean(cmp.Or(d.Target, d.Source))}
	if file.Target == file.Path {
		file.Target = ""
	}
	if d.Permissions != "rwm" {
		file.Permissions = d.Permissions
	}
	return wantedDevice{key: "devices", file: file}
}

func cdiDevice(key, name string) wantedDevice {
	if !podoptions.IsCDIName(name) {
		return wantedDevice{key: key, problem: fmt.Sprintf(
			"%q is neither an absolute path nor a CDI name such as nvidia.com/gpu=all", name)}
	}
	return wantedDevice{key: key, cdi: name}
}

// requestedDevices names GPUs as their vendors' CDI specs do: by index, by UUID, or "all".
func requestedDevices(key string, request types.DeviceRequest) (all []wantedDevice) {
	kind, known := map[string]string{
		"": "nvidia.com/gpu=", "nvidia": "nvidia.com/gpu=", "amd": "amd.com/gpu=", "cdi": "",
	}[request.Driver]
	ids := request.IDs
	switch {
	case !known || slices.Contains(request.Capabilities, "tpu") && kind != "":
		return []wantedDevice{{key: key, problem: "only the drivers nvidia, amd and cdi are known, the first two for GPUs: " +
			"name the device's file or CDI name under devices"}}
	case len(ids) > 0:
	case request.Driver == "cdi":
		return []wantedDevice{{key: key, problem: "the driver cdi needs device_ids, such as nvidia.com/gpu=all"}}
	case request.Count > maxGPUs:
		return []wantedDevice{{key: key, problem: fmt.Sprintf("no machine has %d GPUs: write count: all", request.Count)}}
	case request.Count < 0 || request.Count == 0 && key == "gpus": // the loader gives `gpus` no default
		ids = []string{"all"}
	default:
		for i := range int(request.Count) {
			ids = append(ids, strconv.Itoa(i))
		}
	}
	for _, id := range ids {
		if id = strings.TrimSpace(id); !podoptions.IsCDIName(id) {
			id = kind + id
		}
		device := cdiDevice(key, id)
		device.hasOptions = len(request.Options) > 0
		all = append(all, device)
	}
	return all
}

// setDevices gives the service its devices, and pins its pod to the peers that have them.
func (t *translation) setDevices(s *service) {
	s.options.DeviceRules = s.DeviceCgroupRules
	for _, d := range wantedDevices(s.ServiceConfig) {
		if d.hasOptions {
			t.warn(s.key(d.key), "options have no effect: the peer's CDI spec says how a device is set up")
		}
		switch {
		case d.problem != "":
			t.refuse(s.key(d.key), "%s", d.problem)
		case d.cdi != "":
			if !slices.Contains(s.options.CDIDevices, d.cdi) {
				s.options.CDIDevices = append(s.options.CDIDevices, d.cdi)
			}
			t.pinToDevice(s, d.key, d.cdi, t.site.Devices[d.cdi], "install the vendor's CDI spec on the peer with the "+
				"device (for NVIDIA: nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml), or remove it")
		default:
			t.setDeviceFile(s, d.file)
		}
	}
}

func (t *translation) setDeviceFile(s *service, d podoptions.Device) {
	var peers []string
	for _, peer := range t.site.Peers {
		file, found := t.site.Paths[d.Path][peer]
		if found && (file.Type&fs.ModeDevice != 0 || file.Type.IsDir() && !file.Empty) {
			peers = append(peers, peer)
		}
	}
	if s.Privileged && d.Target == "" && len(peers) == 0 && len(t.site.Peers) > 0 { // Docker does not look either
		t.warn(s.key("devices"), "no peer has the device %q: the service is privileged, and runs without it", d.Path)
		return
	}
	s.options.Devices = append(s.options.Devices, d)
	// What every kernel has is no reason to keep the pod from a peer that joins later.
	everywhere := []string{"/dev/net/tun", "/dev/fuse", "/dev/kmsg", "/dev/null", "/dev/zero", "/dev/random", "/dev/urandom"}
	if !slices.Contains(everywhere, d.Path) || len(peers) < len(t.site.Peers) {
		t.pinToDevice(s, "devices", d.Path, peers, "connect it or load its kernel module, or remove it")
	}
}

func (t *translation) pinToDevice(s *service, key, device string, peers []string, cure string) {
	switch {
	case len(t.site.Peers) == 0:
		t.warn(s.key(key), "it is not known which peers have the device %q, and on another the service will not start: "+
			"name them in deploy.placement.constraints", device)
	case len(peers) == 0:
		t.refuse(s.key(key), "no peer has the device %q: %s", device, cure)
	default:
		s.pod.restrict(peers, s.key(key))
		t.note(s.key(key), "the device %q pins the service to %s", device, strings.Join(peers, ", "))
	}
}

// setRuntime names a RuntimeClass, but for the runtimes that every peer has in effect.
func (t *translation) setRuntime(s *service) {
	spec, key := &s.pod.template.Spec, s.key("runtime")
	switch {
	case slices.Contains([]string{"", "runc", "crun", "io.containerd.runc.v2", "nvidia"}, s.Runtime):
	case strings.HasPrefix(s.Runtime, "io.containerd.") || len(validation.IsDNS1123Subdomain(s.Runtime)) > 0:
		t.refuse(key, "Podman runs no shims of containerd, such as %q: name a RuntimeClass with an OCI runtime", s.Runtime)
	case spec.RuntimeClassName != nil && *spec.RuntimeClassName != s.Runtime:
		t.refuse(key, "another service of its pod has the runtime %q: give both the same", *spec.RuntimeClassName)
	default:
		spec.RuntimeClassName = new(s.Runtime)
		t.note(key, "the service starts only if the cluster has a RuntimeClass %q", s.Runtime)
	}
}
