//! Lists in chunks, while permissions change.

use super::*;
use drystone_api::errors::EtcdError;
use range_request::SortTarget;

/// Far more than the transport holds for a client that does not read.
const VALUES: usize = 30;

#[tokio::test(flavor = "multi_thread")]
async fn a_list_ends_when_its_own_permission_is_lost_and_not_for_another_user() {
    let guarded = Guarded::start(&[]).await;
    let root = Some(guarded.root.as_str());
    let value = "v".repeat(1 << 20);
    for number in 0..VALUES {
        guarded.kv().put(by(root, put(&format!("open/large/{number}"), &value, 0))).await.unwrap();
    }
    let begin = async |target: SortTarget| {
        let request =
            RangeRequest { sort_target: target as i32, ..range("open/large/", "open/large0") };
        // An unread stream would hold up the other calls of its connection.
        let own = connect(format!("http://{}", guarded.server.client_addresses()[0])).await;
        KvClient::new(own)
            .range_stream(by(Some(&guarded.alice), request))
            .await
            .unwrap()
            .into_inner()
    };
    let count = async |mut chunks: tonic::Streaming<RangeStreamResponse>| {
        let mut pairs = 0;
        while let Some(chunk) = chunks.message().await? {
            pairs += chunk.range_response.unwrap().kvs.len();
        }
        Ok::<_, Status>(pairs)
    };

    let lists = [begin(SortTarget::Key).await, begin(SortTarget::Mod).await];
    let other = AuthRoleAddRequest { name: "other".into() };
    guarded.auth().role_add(by(root, other)).await.unwrap();
    for list in lists {
        assert_eq!(count(list).await.unwrap(), VALUES);
    }

    let lists = [begin(SortTarget::Key).await, begin(SortTarget::Mod).await];
    let revoke = AuthUserRevokeRoleRequest { name: ALICE.into(), role: "open".into() };
    guarded.auth().user_revoke_role(by(root, revoke)).await.unwrap();
    for list in lists {
        let error = count(list).await.unwrap_err();
        assert_eq!(EtcdError::from_message(error.message()), Some(EtcdError::AuthOldRevision));
    }
    guarded.server.stop().await;
}
