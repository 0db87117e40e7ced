package announce

import (
	"net/netip"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/rundigitalplatform/rookery/network/nft/nfttest"
)

func TestRival(t *testing.T) {
	nfttest.Namespace(t)
	device := exec.CommandContext(t.Context(), "sleep", "infinity")
	device.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	must(t, device.Start())
	t.Cleanup(func() { t.Log("the other device:", device.Wait()) })
	sh := func(script string) {
		t.Helper()
		script = strings.ReplaceAll(script, "PID", strconv.Itoa(device.Process.Pid))
		if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
	}
	wantRival := func(addr, want string) {
		t.Helper()
		if mac, err := Rival(t.Context(), netip.MustParseAddr(addr)); err != nil || mac.String() != want {
			t.Errorf("the rival for %s is %q, %v; want %q", addr, mac, err, want)
		}
	}
	const other = "02:00:00:00:00:02"
	// The machine has two cables to the LAN, and Linux answers for its address on both.
	sh(`nsenter -t PID -n ip link add lan up address ` + other + ` type bridge
		for n in 0 1; do
			ip link add eth$n type veth peer name port$n netns PID
			nsenter -t PID -n ip link set port$n master lan up
			ip link set eth$n up
		done
		ip addr add 192.0.2.1/24 dev eth0; ip addr add fd77::1/64 dev eth0 nodad`)
	wantRival("192.0.2.1", "")
	wantRival("fd77::1", "")

	sh("nsenter -t PID -n sh -ec 'ip addr add 192.0.2.1/24 dev lan; ip addr add fd77::1/64 dev lan nodad'")
	wantRival("192.0.2.1", other)
	wantRival("fd77::1", other)

	// A cloud's router answers for every address.
	sh("nsenter -t PID -n ip addr add 192.0.2.254/24 dev lan; ip route add default via 192.0.2.254")
	wantRival("192.0.2.1", "")
}
