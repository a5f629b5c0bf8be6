package api

import "context"

func (s *Server) authority(context.Context, *none) (*body[Authority], error) {
	trust := s.cluster().Authority.Trust
	return answer(Authority{Certificates: string(trust), Pins: Pins(trust)})
}
