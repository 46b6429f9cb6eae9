%% The peer of actor_calls.cpp: gen_server:call with a timeout, from 1 and from 100 processes. It prints the same lines, without
%% the CPU time. Within a node, Erlang passes a binary of either size by reference.
-module(calls).
-export([server/0, client/1, init/1, handle_call/3]).

init(_) -> {ok, none}.
handle_call(Payload, _, State) -> {reply, Payload, State}.
server() -> gen_server:start({local, echo}, ?MODULE, [], []), io:format("ready~n").

client(Node) ->
    server(),
    pong = net_adm:ping(Node),
    Receivers = [{erlang, echo}, {erlang_remote, {echo, Node}}],
    [phase(Style, To, Window, Bytes) || Bytes <- [128, 16384], {Style, To} <- Receivers, Window <- [1, 100]],
    halt().

phase(Style, To, Window, Bytes) ->
    Self = self(),
    Payload = binary:copy(<<0>>, Bytes),
    Start = erlang:monotonic_time(millisecond),
    Callers = [spawn(fun() -> Self ! loop(To, Payload, Start + 500, 1) end) || _ <- lists:seq(1, Window)],
    Calls = lists:sum([receive N -> N end || _ <- Callers]),
    Rate = Calls * 1000 div (erlang:monotonic_time(millisecond) - Start),
    io:format("RATE ~w ~w ~w ~w 0 0~n", [Style, Window, Bytes, Rate]).

loop(To, Payload, End, N) ->
    gen_server:call(To, Payload, 5000),
    case erlang:monotonic_time(millisecond) < End of
        true -> loop(To, Payload, End, N + 1);
        false -> N
    end.
