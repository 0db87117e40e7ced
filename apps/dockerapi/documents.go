package dockerapi

import (
	"time"

	docker "github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"github.com/rundigitalplatform/rookery/api/container"
)

// These are the documents of Docker's API, with only the fields that Rookery knows. Docker's own types would send a zero for
// each other field, which a client takes for a fact. A field with omitzero is absent where its value is not known. Those that
// clients index without a check are null instead.

// summary is a container in a list.
type summary struct {
	ID              string `json:"Id"`
	Names           []string
	Image           string
	ImageID         string `json:",omitzero"`
	Command         string `json:",omitzero"`
	Created         int64
	Ports           []docker.PortSummary
	Labels          map[string]string
	State, Status   string
	HostConfig      struct{ NetworkMode string }
	Health          healthState
	NetworkSettings docker.NetworkSettingsSummary
	Mounts          []mountPoint
}

// inspection is the answer to `docker inspect`.
type inspection struct {
	ID              string `json:"Id"`
	Name            string
	Created         time.Time
	Path            string   `json:",omitzero"`
	Args            []string `json:",omitzero"`
	State           state
	Image           *string
	RestartCount    int
	Platform        string
	HostConfig      hostConfig
	Mounts          []mountPoint
	Config          config
	NetworkSettings struct {
		Ports    network.PortMap
		Networks map[string]*network.EndpointSettings
	}
}

type state struct {
	Status                                       string
	Running, Paused, Restarting, OOMKilled, Dead bool
	ExitCode                                     int
	Error                                        string
	StartedAt, FinishedAt                        time.Time
	Health                                       healthState `json:",omitzero"`
}

type healthState struct{ Status string }

type mountPoint struct {
	Type        container.MountType
	Name        string `json:",omitzero"`
	Source      string `json:",omitzero"`
	Destination string
	Driver      string `json:",omitzero"`
	Mode        string
	RW          bool
}

// config has what a service sets. What it leaves to its image is absent.
type config struct {
	Hostname     string `json:",omitzero"`
	Domainname   string
	User         string `json:",omitzero"`
	ExposedPorts network.PortSet
	Tty          bool
	OpenStdin    bool
	Env          []string
	Cmd          []string
	Entrypoint   []string
	Healthcheck  *docker.HealthConfig `json:",omitzero"`
	Image        string
	WorkingDir   string `json:",omitzero"`
	Labels       map[string]string
	StopSignal   string `json:",omitzero"`
	StopTimeout  *int64 `json:",omitzero"`
}

type hostConfig struct {
	Binds         []string `json:",omitzero"`
	LogConfig     struct{ Type string }
	NetworkMode   string
	PortBindings  network.PortMap
	RestartPolicy docker.RestartPolicy
	AutoRemove    bool
	DNS           []string `json:"Dns"`
	ExtraHosts    []string

	Privileged      bool
	ReadonlyRootfs  bool
	CapAdd, CapDrop []string
	GroupAdd        []string
	SecurityOpt     []string
	Sysctls         map[string]string `json:",omitzero"`
	Init            bool

	PidMode, UTSMode string
	IpcMode          string            `json:",omitzero"`
	CgroupnsMode     string            `json:",omitzero"`
	ShmSize          int64             `json:",omitzero"`
	Tmpfs            map[string]string `json:",omitzero"`

	Memory, MemoryReservation, MemorySwap int64
	NanoCPUs                              int64 `json:"NanoCpus"`
	CpusetCpus                            string
	PidsLimit                             int64 `json:",omitzero"`
	OomScoreAdj                           *int  `json:",omitzero"`
	Ulimits                               []docker.Ulimit
	Devices                               []docker.DeviceMapping
	DeviceCgroupRules                     []string
}

// volume has no Mountpoint, since a volume moves between peers.
type volume struct {
	Name          string
	Driver, Scope string
	CreatedAt     time.Time
	Labels        map[string]string
}

// image is what pods tell of an image, in a list and inspected.
type image struct {
	ID                    string `json:"Id"`
	RepoTags, RepoDigests []string
	Config                struct{} // clients index it without a check
}
