// Types a request by its method and path. The rest of the namespace is generated from the OpenAPI
// document: one interface for each schema, and Routes.
declare namespace API {
  /** A path's key in Routes. A segment of unknown value, such as `${encodeURIComponent(id)}`, becomes {}. */
  type PatternOf<P extends string> = P extends `${infer Segment}/${infer Rest}`
    ? `${PatternOf<Segment>}/${PatternOf<Rest>}`
    : string extends P ? "{}" : P;

  type KeyOf<M extends string, P extends string> = `${M} ${PatternOf<P>}` & keyof Routes;

  /** Accepts the path P only if the API has such a route. */
  type PathOf<M extends string, P extends string> = [KeyOf<M, P>] extends [never] ? "no such route" : P;

  type QueryOf<M extends string, P extends string> = Routes[KeyOf<M, P>]["query"];
  type BodyOf<M extends string, P extends string> = Routes[KeyOf<M, P>]["body"];

  /** The response, or one line of it if the route streams. */
  type ResponseOf<M extends string, P extends string> = Routes[KeyOf<M, P>]["response"];
}
