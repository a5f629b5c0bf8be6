package swarm

// ServiceVersion is the part of a service's definition that an operator's scale depends on.
type ServiceVersion struct {
	Spec     Digest `cbor:"1,keyasint,omitempty"`
	Mode     Mode   `cbor:"2,keyasint,omitempty"`
	Replicas int    `cbor:"3,keyasint,omitempty"`
}

// VersionOf returns the version of a service's definition.
func VersionOf(service *Service) ServiceVersion {
	return ServiceVersion{Spec: service.Spec, Mode: service.Mode, Replicas: service.Replicas}
}

// ReplicasOf returns the number of replicas for one revision's definition of a service, and whether an
// operator has set it.
func (r StackRecord) ReplicasOf(service *Service) (replicas int, scaled bool) {
	replicas, scaled = r.Scale[service.Name]
	if end, ends := r.ScaleEnds[service.Name]; !scaled || ends && end == VersionOf(service) {
		return service.Replicas, false
	}
	return replicas, true
}
