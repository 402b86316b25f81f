/**
 * These cases make thousands of calls. A guest has an emulated processor, so a busy host needs
 * minutes for them. Guests run them only with CFS_LONG=1.
 */
export const heavy: RegExp =
  /thousand|^names\/many|many-(descriptors|files|waiters)|while-(listing|others)|^readdir\/(a-32-bit|removed-entries|two|cookie|parallel|telldir)/;
