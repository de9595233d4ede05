/** Renders an explanation. The engine writes a node's name as ‹a›, so that it can be told apart from the article. */
export function Prose({ text }: { readonly text: string }) {
  return (
    <>
      {text.split(/‹([^‹›]*)›/).map((part, index) =>
        index % 2 === 0 ? (
          part
        ) : (
          <span key={index} class="node-name">
            {part}
          </span>
        ),
      )}
    </>
  );
}
