package login

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/manager/api/idtoken"
	"github.com/gitswarm/gitswarm/swarm"
)

// claims are the OIDC claims about a user.
type claims map[string]any

func (c claims) text(name string) string {
	text, _ := c[name].(string)
	return text
}

// isTrue reports whether a boolean claim is true. Some providers encode booleans as strings or
// numbers.
func (c claims) isTrue(name string) bool {
	return slices.Contains([]string{"true", "1"}, strings.ToLower(fmt.Sprint(c[name])))
}

func (c claims) list(name string) (found []string) {
	switch value := c[name].(type) {
	case string:
		return []string{value}
	case []any:
		for _, item := range value {
			if text, ok := item.(string); ok {
				found = append(found, text)
			}
		}
	}
	return found
}

const maxUserInfoBytes = 1 << 20

// mergeUserInfo adds claims from the UserInfo endpoint if the ID token lacks email_verified or the
// groups claim. If the request fails, it returns the ID token's claims unchanged.
func (f *Flow) mergeUserInfo(ctx context.Context, provider idtoken.Provider, settings swarm.LoginSettings, accessToken string, idClaims claims) claims {
	_, hasEmail := idClaims["email_verified"]
	_, hasGroups := idClaims[groupsClaim(settings)]
	if hasEmail && hasGroups || !strings.HasPrefix(provider.People, "https://") {
		return idClaims
	}
	info, err := f.fetchUserInfo(ctx, provider.People, accessToken)
	if err != nil || info.text("sub") != idClaims.text("sub") {
		f.Log.Debug("no usable UserInfo response from OpenID provider", "url", provider.People, "err", err)
		return idClaims
	}
	if address := idClaims.text("email"); address != "" && address != info.text("email") {
		delete(info, "email_verified") // refers to a different address
	}
	maps.Copy(info, idClaims)
	return info
}

func (f *Flow) fetchUserInfo(ctx context.Context, url, accessToken string) (claims, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+accessToken)
	resp, err := f.httpClient().Do(request)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, errors.New(resp.Status)
	}
	info := claims{}
	return info, json.NewDecoder(io.LimitReader(resp.Body, maxUserInfoBytes)).Decode(&info)
}

func groupsClaim(settings swarm.LoginSettings) string { return cmp.Or(settings.Groups, "groups") }

// user is an identity authenticated by the provider.
type user struct {
	Issuer   string // the provider's issuer URL
	Subject  string
	Email    string
	Verified bool // whether the user is verified to own Email
	Groups   []string
}

func newUser(c claims, settings swarm.LoginSettings) user {
	u := user{
		Issuer: settings.Issuer, Subject: c.text("sub"), Email: c.text("email"), Groups: c.list(groupsClaim(settings)),
		// Entra ID has no email_verified claim; xms_edov means that the domain's owner is verified.
		Verified: c.isTrue("email_verified") || c.isTrue("xms_edov"),
	}
	if settings.Issuer == google {
		u.Verified = u.Verified && isGoogleManaged(u.Email, c.text("hd"))
	}
	if settings.Groups == "" {
		u.Groups = append(u.Groups, c.list("groups_direct")...) // GitLab's groups claim in ID tokens
	}
	return u
}

const google = "https://accounts.google.com"

// isGoogleManaged reports whether Google itself manages an email address. Google verifies any other
// address only once, so an account can still show an address at a former employer as verified. The
// organization argument is the "hd" claim, which names the domain that manages the account. See
// https://jpassing.com/2021/01/27/what-does-the-email_verified-claim-indicate-in-google-idtokens/
func isGoogleManaged(email, organization string) bool {
	domain := domainOf(email)
	return domain != "" && (strings.EqualFold(domain, "gmail.com") || strings.EqualFold(domain, organization))
}

func domainOf(email string) string {
	_, domain, _ := strings.Cut(email, "@")
	return domain
}

// name returns the name under which the user appears in events. If the email address is unverified,
// it could be spoofed, so the OIDC subject is used instead.
func (p user) name() string {
	if p.Verified && p.Email != "" {
		return sanitize(p.Email)
	}
	return sanitize(p.Subject)
}

// matches reports whether rule applies to the user.
func (p user) matches(rule swarm.TrustedPeople) bool {
	switch {
	case rule.Issuer != p.Issuer:
		return false
	case rule.Group != "":
		return slices.Contains(p.Groups, rule.Group)
	case !p.Verified:
		return false
	case rule.Email != "":
		return strings.EqualFold(p.Email, rule.Email)
	}
	return rule.Domain != "" && strings.EqualFold(domainOf(p.Email), rule.Domain)
}

// maxSessionRules is the maximum number of rules stored in a session, which must fit in a cookie.
const maxSessionRules = 16

// rulesFor returns the user tokens whose trust rules match the user, in order of precedence. The
// first one determines the user's permissions. Cluster-wide rules come before rules restricted to a
// source. Ties go to the more privileged role, then to the older rule.
func rulesFor(p user, tokens []swarm.UserToken) []swarm.UserToken {
	found := slices.DeleteFunc(slices.Clone(tokens), func(t swarm.UserToken) bool { return t.People == nil || !p.matches(*t.People) })
	roles := []swarm.UserRole{swarm.UserAdmin, swarm.UserOperator, swarm.UserCI, swarm.UserViewer}
	slices.SortFunc(found, func(a, b swarm.UserToken) int {
		return cmp.Or(
			cmp.Compare(min(len(a.Source), 1), min(len(b.Source), 1)),
			cmp.Compare(slices.Index(roles, a.Role), slices.Index(roles, b.Role)), a.Created.Compare(b.Created), cmp.Compare(a.ID, b.ID))
	})
	return found[:min(len(found), maxSessionRules)]
}

// noRuleError returns the error for a user who matches no trust rule. The error includes the
// command that an admin can run to grant access.
func (p user) noRuleError() error {
	switch {
	case p.Email == "":
		return reject(errNoRule, p.name(), "ask an admin to add a rule for one of your groups: gitswarm user trust group NAME --role viewer")
	case !p.Verified && p.Issuer == google:
		return reject(errNoRule, sanitize(p.Email)+", which is not managed by this Google account's organization", "log in with the account managed by that organization")
	case !p.Verified:
		return reject(errNoRule, sanitize(p.Email)+", which your provider has not verified",
			"verify the address with your provider, or ask an admin to add a rule for one of your groups: gitswarm user trust group NAME --role viewer")
	}
	return reject(errNoRule, p.name(), "ask an admin to add one: gitswarm user trust email "+p.name()+" --role viewer")
}

// Rule validates a trust rule for users of the cluster's provider. It returns the rule and its name
// as shown in lists and events, such as "email:ana@example.org".
func (f *Flow) Rule(kind, value string) (people *swarm.TrustedPeople, name string, err error) {
	issuer := f.Cluster().Settings.Login.Issuer
	if issuer == "" {
		return nil, "", errors.New("no OpenID provider is configured: first run `gitswarm cluster set --oidc-issuer URL --oidc-client-id ID`")
	}
	value = strings.TrimSpace(value)
	local, domain, hasAt := strings.Cut(value, "@")
	switch kind {
	case "email":
		if !hasAt || local == "" || domain == "" || strings.ContainsAny(value, " ,") {
			return nil, "", fmt.Errorf("invalid email address %q: use the form ana@example.org", value)
		}
		people = &swarm.TrustedPeople{Email: strings.ToLower(value)}
	case "domain":
		value = strings.TrimPrefix(value, "@")
		if strings.ContainsAny(value, "@*/ ") || !strings.Contains(value, ".") {
			return nil, "", fmt.Errorf("invalid domain %q: use the form example.org", value)
		}
		people = &swarm.TrustedPeople{Domain: strings.ToLower(value)}
	default:
		if value == "" {
			return nil, "", errors.New("group name is empty: use the name that the provider reports")
		}
		people = &swarm.TrustedPeople{Group: value}
	}
	people.Issuer = issuer
	return people, kind + ":" + people.Email + people.Domain + people.Group, nil
}

// MayNotVerifyEmail reports whether the provider is Gitea or Forgejo, going by its endpoints.
func (f *Flow) MayNotVerifyEmail(ctx context.Context) bool {
	provider, err := f.Checker.Provider(ctx, f.Cluster().Settings.Login.Issuer)
	return err == nil && strings.HasSuffix(provider.People, "/login/oauth/userinfo")
}
