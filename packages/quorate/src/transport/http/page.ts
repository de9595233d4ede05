/** The paths of the client port that answer a GET. */
export interface HttpAnswer {
  readonly status: number;
  readonly type: string;
  readonly body: string;
}

export type Page = (query: URLSearchParams) => Promise<HttpAnswer>;
