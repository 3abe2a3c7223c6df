-- Murphi model of the voting rules in Sources/Core/Raft/Raft+Rejoin.swift. Run it with cluster/dev/model.
--
-- Three nodes name each other in `peers`, so a node that does not vote stands for a learner and for a non-member.
-- Elections and appends are atomic, and any node may be unreachable in them. A leader counts acknowledgements of
-- entries that were lost since. The model has no snapshots and no operator, and does not check liveness.
-- An unreachable node also stands for one that withholds its vote after its start, or because of `Raft.reportedCommit`.
type
  Rules: enum {
    None, MarkTornTail, MarkVote, AskNonVoters, LearnTerm, DoubtSoleVoter, FormerLeaderOnly, NoRestart,
    NoExceptionForCopy, CurrentCommit, KnownCommit
  };
const
  WITHOUT: None;  -- The safety rule that is removed.
  INITIAL_VOTERS: 3;    -- Nodes 1 to INITIAL_VOTERS are the first voters.
  CHANGES: true;  -- Whether voters are added and removed.
  LOSSES: 1;      -- Number of losses. They hit nodes 1 to LOSSES.
  LENGTH: 3;
  TERMS: 3;
  UNKNOWN: TERMS + 1;
type
  Node: 1..3; Index: 0..LENGTH; Term: 0..TERMS; Set: 0..7; Rank: 0..99;
  Log: record last: Index; term: array[1..LENGTH] of Term; voters: array[1..LENGTH] of Set; end;
var
  log: array[Node] of Log;
  term: array[Node] of Term;
  hasVoted, leads: array[Node] of boolean;
  commit: array[Node] of Index;
  matched: array[Node] of array[Node] of Index;
  ledLastTerm: array[Node] of boolean;  -- Raft.ledLastTerm
  lossTerm: array[Node] of 0..UNKNOWN;  -- Raft.lossTerm; 0 if the node is not rejoining
  isOldCopy: array[Node] of boolean;    -- LogStore.isOldCopy
  knownCommit: array[Node] of Rank;     -- Raft.knownCommit, while the log lacks that entry
  -- History, for the invariants.
  acked: Log;
  ackedIn: array[1..LENGTH] of Term;
  losses: 0..LOSSES;

function bit(n: Node): Set; begin return n = 1 ? 1 : (n = 2 ? 2 : 4); end;
function has(s: Set; n: Node): boolean; begin return (s / bit(n)) % 2 = 1; end;
function size(s: Set): 0..3; begin return s % 2 + (s / 2) % 2 + s / 4; end;
function votersAt(l: Log; i: Index): Set; begin return i = 0 ? 2 * bit(INITIAL_VOTERS) - 1 : l.voters[i]; end;
function voters(n: Node): Set; begin return votersAt(log[n], log[n].last); end;
function rankAt(l: Log; i: Index): Rank; begin return i = 0 ? 0 : 10 * l.term[i] + i; end;
function rank(n: Node): Rank; begin return rankAt(log[n], log[n].last); end;
function isReady(n: Node): boolean; begin return leads[n] & commit[n] > 0; end;

function shared(a, b: Log): Index; var i: Index;
begin
  i := 0;
  while i < a.last & i < b.last & a.term[i + 1] = b.term[i + 1] do i := i + 1; end;
  return i;
end;

procedure cut(var l: Log; last: Index);
begin
  l.last := last;
  for i: 1..LENGTH do if i > last then l.term[i] := 0; l.voters[i] := 0; end; end;
end;

procedure push(var l: Log; t: Term; v: Set);
begin l.last := l.last + 1; l.term[l.last] := t; l.voters[l.last] := v; end;

procedure follow(n: Node; t: Term);
begin
  if t != term[n] then hasVoted[n] := false; end;
  term[n] := t; leads[n] := false; commit[n] := 0; clear matched[n];
end;

procedure endRejoining(n: Node); begin lossTerm[n] := 0; knownCommit[n] := 0; end;

-- Raft.witnesses
function witnesses(n: Node): Set; begin return WITHOUT = AskNonVoters ? voters(n) : 7; end;

-- Raft.mayHaveLostEntries(missingFrom:)
function isMarked(v, c: Node): boolean;
begin
  if lossTerm[v] = 0 | WITHOUT = MarkVote | rank(c) / 10 > lossTerm[v] then return false; end;
  return !(rank(c) / 10 = lossTerm[v] & (ledLastTerm[c] | WITHOUT = FormerLeaderOnly));
end;

function grants(v, c: Node): boolean;
begin
  return !isOldCopy[v] & (term[v] <= term[c] | term[v] = term[c] + 1 & !hasVoted[v])
    & rank(c) >= rank(v) & (rank(c) >= knownCommit[v] | WITHOUT = KnownCommit);
end;

-- VoteTally.outcome. The nodes in `q` grant their votes, and the others are unreachable.
function wins(c: Node; q: Set): boolean; var full: 0..3;
begin
  full := 0;
  for v: Node do if has(q, v) then
    if !grants(v, c) then return false; end;
    if has(voters(c), v) & !isMarked(v, c) then full := full + 1; end;
  end; end;
  return 2 * full > size(voters(c)) | forall v: Node do has(witnesses(c), v) -> has(q, v) end;
end;

function isStored(l: Node; i: Index): boolean; var count: 0..3;
begin
  count := 0;
  for v: Node do if has(voters(l), v) & (v = l | matched[l][v] >= i) then count := count + 1; end; end;
  return 2 * count > size(voters(l));
end;

-- The fault model: after node `n` has kept `i` entries, some node has all acknowledged ones, or knows of their commit.
function isSurvivable(n: Node; i: Index): boolean;
begin
  return exists m: Node do
    shared(log[m], acked) = acked.last & (m != n | i >= acked.last)
    | m != n & knownCommit[m] >= rankAt(acked, acked.last)
  end;
end;

procedure lose(n: Node; i: Index);
begin
  losses := losses + 1; cut(log[n], i); follow(n, term[n]);
  if WITHOUT != NoRestart then ledLastTerm[n] := false; end;
end;

startstate begin
  clear log; clear term; clear hasVoted; clear leads; clear commit; clear matched; clear ledLastTerm; clear lossTerm;
  clear isOldCopy; clear knownCommit; clear acked; clear ackedIn; clear losses;
end;

ruleset n: Node do
  ruleset q: Set do
    rule "elect" has(q, n) & term[n] < TERMS & log[n].last < LENGTH & wins(n, q) ==>
    var t: Term;
    begin
      t := term[n] + 1;
      for v: Node do if has(q, v) then follow(v, t); hasVoted[v] := true; end; end;
      leads[n] := true; ledLastTerm[n] := true; endRejoining(n); push(log[n], t, voters(n));
    end;
  end;

  rule "write" isReady(n) & log[n].last < LENGTH ==> begin push(log[n], term[n], voters(n)); end;

  ruleset i: 1..LENGTH do
    rule "commit" leads[n] & i > commit[n] & log[n].term[i] = term[n] & isStored(n, i) ==>
    begin
      commit[n] := i;
      while acked.last < i do
        push(acked, log[n].term[acked.last + 1], log[n].voters[acked.last + 1]); ackedIn[acked.last] := term[n];
      end;
    end;
  end;

  -- RollbackDetector.learnTerm
  rule "learn term" isOldCopy[n] ==>
  begin
    for m: Node do if has(witnesses(n), m) & term[m] > term[n] & WITHOUT != LearnTerm then follow(n, term[m]); end; end;
    isOldCopy[n] := false;
  end;

  ruleset m: Node do
    rule "hear term" term[m] < term[n] & !isOldCopy[m] ==> begin follow(m, term[n]); end;

    rule "append" leads[n] & m != n & term[m] <= term[n] & !isOldCopy[m] ==>
    var i: Index;
    begin
      follow(m, term[n]); ledLastTerm[m] := false; i := shared(log[n], log[m]);
      if i < log[n].last then cut(log[m], i); i := i + 1; push(log[m], log[n].term[i], log[n].voters[i]); end;
      matched[n][m] := i;
      if (isReady(n) | WITHOUT = CurrentCommit) & i >= commit[n] then endRejoining(m); end;
    end;

    rule "change voters"
      CHANGES & isReady(n) & log[n].last < LENGTH & voters(n) != bit(m) & votersAt(log[n], commit[n]) = voters(n)
      & (has(voters(n), m) | matched[n][m] >= commit[n]) ==>
    begin push(log[n], term[n], has(voters(n), m) ? voters(n) - bit(m) : voters(n) + bit(m)); end;
  end;
end;

ruleset n: 1..LOSSES; i: Index do
  ruleset knows: boolean do
    rule "lose tail"
      losses < LOSSES & i < log[n].last & (knows ? commit[n] > i & commit[n] = acked.last : isSurvivable(n, i)) ==>
    begin
      if knows then knownCommit[n] := rankAt(log[n], commit[n]); end;
      lose(n, i);
      if WITHOUT != MarkTornTail & lossTerm[n] < term[n] then lossTerm[n] := term[n]; end;
    end;
  end;

  -- A copy of a sole voter needs no evidence. Any other copy is recognised by its files or by a peer.
  ruleset t: Term do
    rule "roll back"
      losses < LOSSES & i <= log[n].last & rankAt(log[n], i) / 10 <= t & t <= term[n] & isSurvivable(n, i) ==>
    begin
      lose(n, i); term[n] := t; hasVoted[n] := false; ledLastTerm[n] := false; endRejoining(n);
      if voters(n) != bit(n) | WITHOUT != DoubtSoleVoter then
        isOldCopy[n] := true; lossTerm[n] := WITHOUT = NoExceptionForCopy & t > 0 ? t : UNKNOWN;
      end;
    end;
  end;
end;

invariant "a term has one leader"
  forall a: Node do forall b: Node do a != b & leads[a] & leads[b] -> term[a] != term[b] end end;
invariant "a leader has all that was acknowledged until its term"
  forall n: Node do forall i: 1..LENGTH do
    leads[n] & i <= acked.last & ackedIn[i] <= term[n] -> shared(log[n], acked) >= i end end;
invariant "a leader commits no other entries than the acknowledged ones"
  forall n: Node do shared(log[n], acked) >= commit[n] end;
