/**
 * The paths of protocol.ts. In a file of their own, because nearly all requests go elsewhere, and the validation of these takes
 * long to load.
 */
export const MEMBERS_PATH = "/quorate/v1/members";
export const CHANGE_PATH = "/quorate/v1/members/change";
