package control

import "time"

// PreviewLinks are the share links of a preview.
type PreviewLinks struct {
	Links   []string  `json:"links" doc:"one for each URL of the preview; any of them admits to all URLs"`
	Expires time.Time `json:"expires"`
}

// PreviewVisit is a page of a preview that a user wants to open, or the URL that logs them in to it.
type PreviewVisit struct {
	URL string `json:"url" maxLength:"8192"`
}
