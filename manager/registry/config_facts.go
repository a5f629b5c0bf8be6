package registry

import (
	"encoding/json"

	"github.com/gitswarm/gitswarm/swarm"
)

// ConfigFacts parses the configuration of an image that no registry has. The result lacks Manifest.
func ConfigFacts(data []byte) (swarm.ImageFacts, error) {
	var config imageConfig
	if err := json.Unmarshal(data, &config); err != nil {
		return swarm.ImageFacts{}, err
	}
	image := config.image()
	return swarm.ImageFacts{
		Platforms: []string{config.platform()}, Health: image.Health, StopSignal: image.StopSignal, Volumes: image.Volumes, Ports: image.ExposedPorts,
		Database: image.Database, Major: image.Major, DataDir: image.DataDir,
	}, nil
}
