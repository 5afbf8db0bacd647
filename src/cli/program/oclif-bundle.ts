/** What the program uses of oclif. The build makes one file of these, in place of about 110. */

export { Command } from '@oclif/core/command';
export { Config, Plugin } from '@oclif/core/config';
export { settings } from '@oclif/core/settings';
