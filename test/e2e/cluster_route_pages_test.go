package e2e

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestEveryNodeServesMaintenanceAndErrorPages(t *testing.T) {
	c := calm(t)
	deploy := func(options, page string) {
		t.Helper()
		must(t, c.repo.Write(map[string]string{"shop/page.html": page}))
		c.route("v1", "stop-first", `{host: "*", port: 8080, redirect: false, `+options+`}`)
		for _, h := range c.Hosts {
			c.until(h.Name+" serves "+page, func() bool {
				req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+h.Address+"/", nil)
				must(t, err)
				req.Header.Set("Accept", "text/html")
				resp, err := c.Client().Do(req)
				if err != nil {
					return false
				}
				defer resp.Body.Close()
				body, _ := io.ReadAll(resp.Body)
				return resp.StatusCode >= 500 && string(body) == page
			})
		}
	}
	const maintenance = "maintenance: {enabled: true, file: page.html}"
	deploy(maintenance, "back at noon")
	deploy(maintenance, "back at two") // the commit changes only the page
	for _, command := range []string{"status", "route ls", "route check http://shop.example.org/"} {
		if text, _ := c.leader().Run(t.Context(), strings.Fields(command)...); !strings.Contains(text, "in maintenance mode") {
			t.Errorf("%s does not mention maintenance mode:\n%s", command, text)
		}
	}
	deploy("timeout: 1ns, error_page: page.html", "sorry")
	c.route("v1", "stop-first", catchAllRoute)
	c.waitHTTPStatus("the service responds again", http.StatusOK, c.Client(), "http://"+c.Hosts[0].Address+"/", "shop.example.org")
}
