/** The doctor's rule for an API server whose EncryptionConfiguration is invalid, or does not fit the stored objects. */

import { fileCommand } from '../advice.js';
import type { Rule } from '../verdict.js';

export const wrongAtRestKeys: Rule = ({ unreadableObjects = [], refusedEncryptionConfig }) => {
  if (refusedEncryptionConfig !== undefined) {
    return [
      {
        id: 'at-rest-key-wrong',
        title: 'The API server of this node refuses its EncryptionConfiguration at its next start',
        evidence: [refusedEncryptionConfig],
        next: [
          {
            text: 'Correct the file before the API server restarts, and keep all its keys. Another control-plane node may have the right file',
          },
        ],
      },
    ];
  }
  if (unreadableObjects.length === 0) return [];
  return [
    {
      id: 'at-rest-key-wrong',
      title:
        'With its present settings, the API server of this node cannot read some stored objects',
      evidence: unreadableObjects,
      next: [
        {
          text: 'Give it the providers and keys with which they were written, and restart it. Keep the present keys too, for anything that was written with them. Another control-plane node may have the right file',
        },
        {
          text: "So does a backup with the node's files",
          command: fileCommand([
            'backup',
            'restore',
            'BACKUPS',
            '--identity',
            'KEY',
            '--files-to',
            'files',
          ]),
          optional: true,
        },
      ],
    },
  ];
};
