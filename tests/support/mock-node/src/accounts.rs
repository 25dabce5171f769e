//! The mock node's account service, with fixed responses.

use meridian_proto::livechat::v1::account_service_server::AccountService;
use meridian_proto::livechat::v1::*;
use tonic::{Request, Response, Status};

use crate::MockServices;

fn build_account(name: &str, email: &str) -> Account {
    Account {
        name: name.to_owned(),
        role: "agent".to_owned(),
        email: email.to_owned(),
        ..Default::default()
    }
}

impl AccountService for MockServices {
    async fn create_sign_in_link(
        &self,
        request: Request<CreateSignInLinkRequest>,
    ) -> Result<Response<CreateSignInLinkResponse>, Status> {
        let CreateSignInLinkRequest { name, email, .. } = request.into_inner();
        Ok(Response::new(CreateSignInLinkResponse {
            account: Some(build_account(&name, &email)),
            link: format!("https://chat.example.com/desk#link=msignin.{name}.secret"),
            emailed: !email.is_empty(),
        }))
    }

    async fn list_accounts(
        &self,
        _: Request<ListAccountsRequest>,
    ) -> Result<Response<ListAccountsResponse>, Status> {
        let suspended = Account {
            suspended_email: "bo@example.com".to_owned(),
            former_supervisor: "maria".to_owned(),
            ..build_account("bo", "")
        };
        let without_address = Account {
            former_supervisor: "maria".to_owned(),
            ..build_account("cy", "")
        };
        let ana = build_account("ana", "ana@example.com");
        let accounts = vec![ana, suspended, without_address];
        Ok(Response::new(ListAccountsResponse {
            accounts,
            newcomers: Vec::new(),
        }))
    }

    async fn delete_account(
        &self,
        _: Request<DeleteAccountRequest>,
    ) -> Result<Response<DeleteAccountResponse>, Status> {
        Ok(Response::new(DeleteAccountResponse {}))
    }

    async fn list_sessions(
        &self,
        _: Request<ListSessionsRequest>,
    ) -> Result<Response<ListSessionsResponse>, Status> {
        let sessions = vec![BrowserSession {
            session_id: "7f3a".to_owned(),
            name: "ana".to_owned(),
            method: "emailed_link".to_owned(),
            browser: "Firefox, Linux".to_owned(),
            ..Default::default()
        }];
        Ok(Response::new(ListSessionsResponse { sessions }))
    }

    async fn end_session(
        &self,
        _: Request<EndSessionRequest>,
    ) -> Result<Response<EndSessionResponse>, Status> {
        Ok(Response::new(EndSessionResponse {}))
    }

    async fn set_display_name(
        &self,
        _: Request<SetDisplayNameRequest>,
    ) -> Result<Response<SetDisplayNameResponse>, Status> {
        Ok(Response::new(SetDisplayNameResponse {}))
    }
}
