module sharingaffinity.dev/e2e/test

go 1.27.0
