package offsite

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestErrorsOfAmazonS3NameTheirRemedy(t *testing.T) {
	for _, tt := range []struct {
		status              int
		code, message, want string
	}{
		{301, "PermanentRedirect", "The bucket must be addressed using the specified endpoint.", "--region eu-south-1"},
		{400, "AuthorizationHeaderMalformed", "The region 'us-east-1' is wrong.", "--region eu-south-1"},
		{400, "IllegalLocationConstraintException", "The location constraint is incompatible.", "--region eu-south-1"},
		{403, "InvalidObjectState", "The operation is not valid for the object's storage class", "restore the object"},
		{403, "AccessDenied", "Access Denied", "s3:ListBucket"},
	} {
		s3 := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Amz-Bucket-Region", "eu-south-1")
			w.WriteHeader(tt.status)
			fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", tt.code, tt.message)
		}))
		t.Cleanup(s3.Close)
		bucket := swarm.Bucket{Endpoint: s3.URL, Region: "us-east-1", Name: "backups"}
		target := open(t, Config{Access: swarm.BucketAccess{Bucket: bucket, AccessKey: "a", SecretKey: "b"}, Identity: must(NewIdentity())})
		if _, err := target.Stat(t.Context(), markerKey); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want advice with %q", tt.code, err, tt.want)
		}
	}
}
