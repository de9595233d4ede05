/** The paths of protocol.ts. They have their own file so that routes can be registered without loading the validation library. */
export const MEMBERS_PATH = "/quorate/v1/members";
export const CHANGE_PATH = "/quorate/v1/members/change";
