package compose

import (
	"strings"
	"testing"
)

// TestSharedDevices: three services without privileges share a device that one peer has, and run there.
func TestSharedDevices(t *testing.T) {
	t.Parallel()
	// A null device, in a directory that each host has for itself.
	const mknod = "mkdir -p /dev/shm/dri && cd /dev/shm/dri && rm -f card0 && mknod -m 660 card0 c 1 3 && chgrp 993 card0"
	if _, err := cluster.Run(t.Context(), "h2", "sh", "-c", mknod); err != nil {
		t.Fatal(err)
	}
	const file = `
x-common: &common {image: "localhost/busybox:1", command: [sleep, infinity], init: true}
services:
  media: {<<: *common, devices: ["/dev/shm/dri:/dev/dri"]}
  camera: {<<: *common, devices: ["/dev/shm/dri/card0:/dev/dri/card0:rw"], user: "1000:1000", group_add: ["993"]}
  photos: {<<: *common, devices: ["/dev/shm/dri:/dev/dri"], cap_drop: [ALL]}
`
	p := newProject(t, "devices", map[string]string{"compose.yaml": strings.Replace(file, "card0:/dev", "card9:/dev", 1)})
	p.refused([]string{"up", "-d"}, "services.camera.devices", "no peer has the device")

	p.write("compose.yaml", file)
	contains(t, p.must("up", "-d"), "pins the service to h2")
	for _, service := range []string{"media", "camera", "photos"} {
		contains(t, p.sh(service, "echo > /dev/dri/card0 && stat -c '%F %t:%T' /dev/dri/card0"), "character special file 1:3")
	}

	// Docker's defaults: its capabilities for root and none for others, and low ports for all.
	contains(t, p.sh("media", "grep CapEff /proc/self/status"), "00000000a80425fb")
	contains(t, p.sh("camera", "grep CapEff /proc/self/status; cat /proc/sys/net/ipv4/ip_unprivileged_port_start"),
		"0000000000000000\n0\n")
	contains(t, p.must("exec", "-T", "-u", "0", "camera", "id", "-G"), "0 ", "993")
}
