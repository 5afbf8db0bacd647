/** See `../warnings.test.ts`. */
export const WRITE_WARNINGS: Record<string, string[]> = {
  'cli/kubernetes/restore-report.ts': [
    'the remarks on objects: see tools/kubernetes/objects/object-restore-plan.ts',
    'a range of keys touches these namespaces: the user has named that range, and all of it is restored',
  ],
  'cli/ui/take-back.ts': [
    'only times join these revisions: it stands beside a command that shows its plan and asks',
  ],
  'cli/write/import-file.ts': [
    "further fields of several records, or Consul's flags, are not imported: etcd has no place for them, and each key is written with its whole value. Also prints the warning of csv-records.ts",
  ],
  'cli/write/left-out.ts': [
    'an action seems to have unselected changes: all selected ones are taken back, and actions are a guess',
    'more such actions: the same',
    'the search for actions has failed: what is written does not depend on it',
  ],
  'cli/write/unchecked.ts': [
    'a dry run cannot tell whether a write would be accepted: it writes nothing, its JSON has the question, and a real run that is refused fails',
  ],
  'cli/write/undo-timeline.ts': [
    'the undo names no timeline: the write is done, and the undo shows its plan and asks',
  ],
  'cli/write/write-keys.ts': [
    'a key is taken from a live lease: only after a flag or a record has asked to replace it',
  ],
  'tools/kubernetes/objects/object-restore-plan.ts': [
    'an object is not decrypted: its bytes are restored as they were',
    'nothing shows that the API server has the key of a value: a key that is known to be wrong is refused, and the value is restored as it was',
    'a Job runs again: it is restored as it last was, unfinished',
    'an update goes to etcd and not to the API server: it has passed the checks for direct writes',
    'an object refers to one that the past state lacked too: that state is restored as it was',
    'the volume of a claim was missing in the past state too: the same',
    'the data of a volume may have been erased: that is outside etcd, and the object is back',
    'passes on those of the next line',
    'side effects of replacing an object, which --overwrite or a revert has asked for: those that lose data are refused',
  ],
  'tools/write/import/csv-records.ts': [
    'a leading apostrophe is not stored: that is how spreadsheets and get mark a cell as text',
  ],
  'tools/write/import/record-decoder.ts': [
    'gives the line of the warning of csv-records.ts',
    'other fields of several records are not imported: each key is written with its whole value',
    "Consul's flags are not imported: etcd has none, and each key is written with its whole value",
  ],
  'tools/write/recovery/undelete-choice.ts': [
    'the named revision has itself deleted keys: its state has other keys to restore, and all of them come back',
  ],
};
