package env

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/envfile"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/swarm"
)

// Stored returns the stored variables of the stacks that the caller may see, for loading their
// Compose files as the cluster does. A value that is not public is replaced by envfile.StandIn.
func Stored(ctx context.Context, client *cli.Client) (map[swarm.StackName]map[string]string, error) {
	list, err := listWithPublicValues(ctx, client)
	if err != nil {
		return nil, err
	}
	stored := map[swarm.StackName]map[string]string{}
	for _, v := range list {
		stack := swarm.StackName(v.Stack)
		if v.Preview {
			continue
		}
		if stored[stack] == nil {
			stored[stack] = map[string]string{}
		}
		if stored[stack][v.Name] = envfile.StandIn(v.Name); v.Public != nil {
			stored[stack][v.Name] = *v.Public
		}
	}
	return stored, nil
}

// listWithPublicValues also works with an earlier release that cannot list public values, unless there
// are some. Stand-ins for those would make valid images and ports look unknown.
func listWithPublicValues(ctx context.Context, client *cli.Client) (list []control.Variable, err error) {
	err = client.Get(ctx, "/v1/variables", url.Values{"public": {"true"}}, &list)
	if !lacksPublicValues(err) {
		return list, err
	}
	if err := client.Get(ctx, "/v1/variables", nil, &list); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(list, func(v control.Variable) bool { return v.Exposed && !v.Preview }) {
		return nil, err
	}
	return list, nil
}

// lacksPublicValues reports whether a list of variables failed because the server is too old for public=true.
func lacksPublicValues(err error) bool {
	failed, ok := errors.AsType[*failure.Failure](err)
	return ok && failed.Status == http.StatusUnprocessableEntity
}
