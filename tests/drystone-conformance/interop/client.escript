#!/usr/bin/env escript
%% eetcd, which RabbitMQ ships. It compares the bytes of trailers. See the script `run`.

-mode(compile).

main([Address | Files]) ->
    {ok, _} = application:ensure_all_started(eetcd),
    {Transport, Options} =
        case Files of
            [] -> {tcp, []};
            [Authority, Certificate, Key] ->
                {tls, [{verify, verify_peer}, {cacertfile, Authority}, {certfile, Certificate}, {keyfile, Key}]}
        end,
    {ok, _} = eetcd:open(c, [Address], Transport, Options),
    {ok, Watch, _Id} = eetcd_watch:watch(c, eetcd_watch:with_key(eetcd_watch:new(), "k")),
    lists:foldl(fun put_and_read/2, Watch, [5, 20000, 1000000]),
    {ok, #{'TTL' := 100}} = eetcd_lease:keep_alive_once(c, 7),
    Future = eetcd_kv:with_rev(eetcd_kv:with_key(eetcd_kv:new(c), "k"), 1000000),
    {error, {grpc_error, #{'grpc-message' := Message}}} = eetcd_kv:get(Future),
    <<"etcdserver: mvcc: required revision is a future revision">> = Message,
    {ok, Campaign} = eetcd_election:campaign_request(c, list_to_binary(Address), 7, <<"v">>),
    {ok, #{campaign := #{lease := 7}}} = receive Reply -> eetcd_election:campaign_response(Campaign, Reply) end.

put_and_read(Length, Watch) ->
    Value = binary:copy(<<"e">>, Length),
    {ok, _} = eetcd_kv:put(c, "k", Value),
    {ok, #{kvs := [#{value := Value}]}} = eetcd_kv:get(c, "k"),
    await_event(Watch, Value).

await_event(Watch, Value) ->
    case receive Message -> eetcd_watch:watch_stream(Watch, Message) end of
        {ok, Next, #{events := [#{kv := #{value := Value}}]}} -> Next;
        {more, Next} -> await_event(Next, Value)
    end.
