/**
 * These cases make thousands of calls. In User-Mode Linux each call passes several processes of the
 * host, so a busy host needs minutes for them. Guests run them only with CFS_LONG=1.
 */
export const heavy: RegExp =
  /thousand|^names\/many|many-(descriptors|files|waiters)|while-(listing|others)|^readdir\/(removed-entries|two|cookie|parallel|telldir)/;
