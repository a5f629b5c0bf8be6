package swarm

// PreviewAccess is what the reverse proxy needs to admit visitors to a preview, apart from its password.
type PreviewAccess struct{}
