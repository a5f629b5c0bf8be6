ARG REGISTRY
FROM ${REGISTRY}/node:debian
WORKDIR /app
# This stands in for `npm install`, which needs a registry.
COPY lib node_modules
COPY . .
CMD ["node", "dev.js"]
