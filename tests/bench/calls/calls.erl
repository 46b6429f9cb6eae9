%% The peer of actor_calls.cpp: gen_server:call with 128 bytes and a timeout, from 1 and from 100 processes.
-module(calls).
-export([server/0, client/1, init/1, handle_call/3]).

init(_) -> {ok, none}.
handle_call(Payload, _, State) -> {reply, Payload, State}.
server() -> gen_server:start({local, echo}, ?MODULE, [], []), io:format("ready~n").

client(Node) ->
    server(),
    pong = net_adm:ping(Node),
    [phase(Where, To, W) || {Where, To} <- [{local, echo}, {remote, {echo, Node}}], W <- [1, 100]],
    halt().

phase(Where, To, Window) ->
    Self = self(),
    End = erlang:monotonic_time(millisecond) + 1000,
    Callers = [spawn(fun() -> Self ! loop(To, <<0:1024>>, End, 0) end) || _ <- lists:seq(1, Window)],
    io:format("RATE ~w ~w ~w 0~n", [Where, Window, lists:sum([receive N -> N end || _ <- Callers])]).

loop(To, Payload, End, N) ->
    gen_server:call(To, Payload, 5000),
    case erlang:monotonic_time(millisecond) < End of
        true -> loop(To, Payload, End, N + 1);
        false -> N
    end.
