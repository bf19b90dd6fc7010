import { useState } from 'preact/hooks';

/** A shell command. Browsers offer the clipboard only on loopback and with TLS. */
export function Command({ text }: { text: string }) {
  const [label, setLabel] = useState('Copy');
  const copy = () => {
    navigator.clipboard.writeText(text).then(
      () => setLabel('Copied'),
      () => setLabel('Copy failed'),
    );
    setTimeout(() => setLabel('Copy'), 1500);
  };
  return (
    <span class="command">
      <code>{text.split(' ').map((word, index) => [index > 0 && ' ', <span key={index}>{word}</span>])}</code>
      {isSecureContext && (
        <button type="button" class="quiet" onClick={copy} aria-label={`${label}: ${text}`}>
          {label}
        </button>
      )}
    </span>
  );
}
