package lab

import v1 "github.com/google/go-containerregistry/pkg/v1"

// ImageConfig lets programs outside of tests describe an image without importing the registry library.
type ImageConfig = v1.Config
