# First run: CGO_ENABLED=0 GOOS=linux go build
FROM scratch
COPY radio-driver /radio-driver
ENTRYPOINT ["/radio-driver"]
