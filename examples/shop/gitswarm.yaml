# Read once the cluster follows git. `gitswarm up` does not need this file.
environments:
  production:
    stacks:
      - {path: .}
  staging:
    stacks:
      - {path: ., name: shop-staging, variables: {PORT: "8081"}}
