package offsite

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/minio/minio-go/v7"

	"github.com/gitswarm/gitswarm/internal/util/backoff"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// StorageError is a failure of the storage service or of the connection to it, as opposed to a
// failure of the data's source. For a missing object, it matches fs.ErrNotExist.
type StorageError struct {
	Op  string // such as "upload s3://bucket/key"
	Err error
}

// hints maps S3 error codes to their remedies.
var hints = map[string]string{
	"AccessDenied":                 "check the access key's permissions; without s3:ListBucket, a missing object is denied too",
	"InvalidAccessKeyId":           "check the access key and the endpoint",
	"SignatureDoesNotMatch":        "check the secret key",
	"NoSuchBucket":                 "create the bucket first",
	"AuthorizationHeaderMalformed": "check the region",
	"PermanentRedirect":            "check the region and the endpoint",
	"RequestTimeTooSkewed":         "check the node's clock",
	"InvalidObjectState":           "restore the object from its archive storage class, and exclude the prefix from archiving",

	"IllegalLocationConstraintException": "check the region", // if one of the two regions is opt-in
}

// wrongRegionCodes are the errors for a request that was sent to, or signed for, another region than the bucket's.
var wrongRegionCodes = []string{"AuthorizationHeaderMalformed", "PermanentRedirect", "IllegalLocationConstraintException"}

// Error implements error.
func (e *StorageError) Error() string {
	cause := e.Err
	if request, ok := errors.AsType[*url.Error](cause); ok {
		cause = request.Err // Op already names the object
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](cause); ok {
		return e.Op + ": the server's certificate is signed by an unknown authority; pass its CA with --ca-file"
	}
	response, ok := errors.AsType[minio.ErrorResponse](cause)
	if !ok {
		return e.Op + ": " + cause.Error()
	}
	// The message may be a proxy's HTML page.
	message := strings.TrimSuffix(strings.Join(strings.FieldsFunc(response.Error(), isBlank), " "), ".")
	text := fmt.Sprintf("%s: %s", e.Op, response.Code)
	if message != response.Code {
		text += fmt.Sprintf(": %.300s", message)
	}
	if response.Region != "" && slices.Contains(wrongRegionCodes, response.Code) {
		return fmt.Sprintf("%s; check the endpoint, and pass --region %.40s", text, response.Region)
	}
	// Providers also use AccessDenied for quotas and unpaid bills, and say so in the message.
	if hint := hints[response.Code]; hint != "" && (response.Code != "AccessDenied" || len(message) <= len("Access Denied")) {
		text += "; " + hint
	}
	return text
}

func isBlank(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }

// Unwrap returns the cause.
func (e *StorageError) Unwrap() error { return e.Err }

// Is implements errors.Is.
func (e *StorageError) Is(target error) bool {
	return target == fs.ErrNotExist && (errorCode(e.Err) == "NoSuchKey" || errorCode(e.Err) == "NoSuchVersion")
}

// IsStorageError reports whether err wraps a StorageError.
func IsStorageError(err error) bool {
	_, ok := errors.AsType[*StorageError](err)
	return ok
}

func errorCode(err error) string {
	response, _ := errors.AsType[minio.ErrorResponse](err)
	return response.Code
}

func isTransient(err error) bool {
	if response, ok := errors.AsType[minio.ErrorResponse](err); ok {
		return response.StatusCode >= 500 && response.StatusCode != http.StatusNotImplemented ||
			response.StatusCode == http.StatusTooManyRequests || response.StatusCode == http.StatusRequestTimeout ||
			response.StatusCode == http.StatusOK || // CompleteMultipartUpload sends its status before it knows the result
			slices.Contains([]string{"RequestTimeout", "BadDigest", "IncompleteBody", "InternalError"}, response.Code)
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return !untrusted && !errors.Is(err, http.ErrSchemeMismatch)
}

func (t *Target) operation(verb, key string) string {
	return verb + " s3://" + t.bucket() + "/" + t.object(key)
}

// request sends a request that is cheap to repeat later, so it gives up soon.
func (t *Target) request(ctx context.Context, verb, key string, send func() error) error {
	return t.retry(ctx, t.timeout/10, verb, key, send)
}

// retry calls send until it succeeds, fails permanently, or has been failing for longer than
// window. It returns a StorageError, or the cause of ctx.
func (t *Target) retry(ctx context.Context, window time.Duration, verb, key string, send func() error) error {
	delays := backoff.Backoff{Base: 200 * time.Millisecond, Limit: 5 * time.Second}
	var deadline time.Time
	for {
		err := send()
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(window)
		}
		if !isTransient(err) || time.Now().After(deadline) {
			return &StorageError{Op: t.operation(verb, key), Err: err}
		}
		if sleep.For(ctx, delays.Next()) != nil {
			return context.Cause(ctx)
		}
	}
}
