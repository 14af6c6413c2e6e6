// The table of elections.

import { list } from "./format";
import { gap, type Election, type Vote } from "./lanes";
import { Icon } from "./ui";

export function Elections({ elections, votes, voters, time, cause, onShow }: {
  elections: readonly Election[];
  /** The known votes, and the number of voters. 0 if the page knows all votes. */
  votes: readonly Vote[];
  voters: number;
  time: (at: number) => string;
  cause: (election: Election) => string;
  onShow: (election: Election) => void;
}) {
  /** Names the voters only if they are a majority. The page may not know all votes. */
  const result = ({ term, leader }: Election) => {
    const won = votes.filter((vote) => vote.term === term && vote.candidate === leader).map((vote) => vote.voter);
    const names = [...new Set(won)].sort((a, b) => a - b);
    return `Node ${leader} won${names.length > voters / 2 ? `, with the votes of ${list(names)}` : ""}`;
  };
  return (
    <div class="scroll" tabIndex={0} role="region" aria-label="Elections">
      <table class="elections">
        <thead><tr><th>Time</th><th class="number">Term</th><th>Result</th><th>Cause</th><th class="number">Without a leader</th><th><span class="hidden">Timeline</span></th></tr></thead>
        <tbody>
          {elections.map((election) => (
            <tr>
              <td class="time">{time(election.to)}</td>
              <td class="number">{election.term}</td>
              <td>{result(election)}</td>
              <td>{cause(election)}</td>
              <td class="number"><strong>{gap(election)}</strong></td>
              <td><button class="quiet" onClick={() => onShow(election)}><Icon name="ZoomIn" /> <span>Show</span></button></td>
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}
