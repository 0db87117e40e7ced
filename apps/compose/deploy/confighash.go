package deploy

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"

	"github.com/compose-spec/compose-go/v2/types"
)

// hashRounds make each guess at a password cost milliseconds, which every `up` also pays for each service.
const hashRounds = 10_000

// ConfigHash returns 64 hexadecimal digits that change with what a service's containers are made from. As in Docker
// Compose, it leaves out how the image is got, the number of replicas, dependencies and profiles. An env_file counts by
// its variables, not by its path.
//
// Viewers of a workload can read the hash, and any key may hold a password. So it is PBKDF2 with SHA-256, not one round.
func ConfigHash(service types.ServiceConfig) string {
	service.Build, service.PullPolicy, service.Scale = nil, "", nil
	service.DependsOn, service.Profiles, service.EnvFiles = nil, nil, nil
	var deploy types.DeployConfig // `--scale` must not matter to a service without the key
	if service.Deploy != nil {
		deploy = *service.Deploy
	}
	deploy.Replicas, service.Deploy = nil, &deploy
	text, err := json.Marshal(service)
	if err != nil { // a number such as .inf
		text = []byte(err.Error())
	}
	// Key fails only in FIPS mode, for a salt of less than 16 bytes.
	sum, _ := pbkdf2.Key(sha256.New, string(text), []byte("compose.rookery.io/"+service.Name), hashRounds, sha256.Size)
	return hex.EncodeToString(sum)
}
