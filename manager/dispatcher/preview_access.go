package dispatcher

import (
	"slices"

	"github.com/gitswarm/gitswarm/internal/previewauth"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// previewAccess returns what the reverse proxy needs to admit visitors to a preview.
func previewAccess(view *store.View, preview previewenv.Preview) swarm.PreviewAccess {
	if preview.Login == "" {
		return swarm.PreviewAccess{}
	}
	cluster, _ := view.Cluster()
	access := swarm.PreviewAccess{Password: preview.Login, Salt: preview.Access.Salt, SignOn: previewauth.SignOnURL(cluster.Settings)}
	for _, stack := range preview.Stacks {
		access.Stacks = append(access.Stacks, stack.Name)
	}
	for _, token := range view.Tokens() {
		user := swarm.PreviewUser{Token: token.ID, Logouts: token.Logouts}
		if !token.LoggedOut.IsZero() {
			user.LoggedOut = swarm.Session(token.LoggedOut.UnixNano())
		}
		access.Users = append(access.Users, user)
	}
	return access
}

// isPreviewPassword reports whether digest is that of a preview's password and the node serves routes.
func isPreviewPassword(view *store.View, id swarm.NodeID, digest swarm.Digest) bool {
	node, _ := view.Node(id)
	return digest != "" && servesRoutes(view, node) &&
		slices.ContainsFunc(view.Previews(), func(stack swarm.StackRecord) bool { return stack.Preview.Login == digest })
}
