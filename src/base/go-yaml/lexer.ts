import { CST, Lexer } from 'yaml';

/** The library's steps for the text between brackets and between quotes. */
const ENCLOSED = ['parseFlowCollection', 'parseQuotedScalar'];

/**
 * The library's lexer, which also accepts what Go's YAML accepts beyond YAML 1.2: any indentation
 * between brackets or quotes, a comment without a space before it, and the escape `\'`.
 */
export class GoLexer extends Lexer {
  constructor() {
    super();
    // The library has no option for the indentation that it demands, which is `indentNext`.
    for (const name of ENCLOSED) {
      const step: () => Generator<string> = Reflect.get(Lexer.prototype, name);
      Reflect.set(this, name, function* (this: Lexer) {
        const demanded = Reflect.get(this, 'indentNext');
        Reflect.set(this, 'indentNext', 0);
        const next = yield* step.call(this);
        Reflect.set(this, 'indentNext', demanded);
        return next;
      });
    }
  }

  /** What it replaces keeps its length, so that offsets hold for the text. */
  override *lex(text: string): Generator<string, void> {
    let isScalar = false;
    for (const lexeme of super.lex(text)) {
      const type: CST.TokenType | null = isScalar ? null : CST.tokenType(lexeme);
      isScalar = type === 'scalar';
      if (type === 'comment') {
        yield ' '.repeat(lexeme.length);
      } else if (type === 'double-quoted-scalar') {
        const plain = lexeme.replace(/\\./gs, (escaped) => (escaped === "\\'" ? "'" : escaped));
        yield plain;
        if (plain !== lexeme) yield ' '.repeat(lexeme.length - plain.length);
      } else {
        yield lexeme;
      }
    }
  }
}
