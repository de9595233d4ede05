/** The kinds of object, and the messages between them. The server and the unit test share this file. */
import { RaftError, type RaftHost, Rejection, type StateMachine } from "@quorate/raft";
import { customer } from "./customer.js";
import { shop } from "./shop.js";

export const objects = { shop, customer };

/** A handler is retried until it succeeds, and the event's key makes the recipient apply the message only once. */
export function connect({ objects: { shop, customer } }: RaftHost<StateMachine, typeof objects>): void {
  shop.handle({ ordered: ({ buyer, item }, { name, key }) => customer(buyer, { key }).bought(name, item).catch(dropRejected) });
  customer.handle({
    reviewed: (review, { key }) => shop(review.shop, { key }).rate(review.item, review.stars).catch(dropRejected),
  });
}

/** A retry would be rejected again, or the shop has been deleted. */
function dropRejected(error: unknown): void {
  if (!(error instanceof Rejection || (error instanceof RaftError && error.cause instanceof Rejection))) throw error;
  console.warn(`a message was dropped: ${error.message}`);
}
